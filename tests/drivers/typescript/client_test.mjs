import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { createClient, LibsqlBatchError } from "rqlitepp";

const url = process.env.DATABASE_URL;
const INSERT = "INSERT INTO t(v) VALUES(?)";
const one = async (client, ...statement) => (await client.execute(...statement)).rows[0][0];
const count = (client) => one(client, "SELECT count(*) FROM t");
const times = (length, work) => Promise.all(Array.from({ length }, (_, i) => work(i)));

function withTable(name, body) {
  test(name, async () => {
    const client = createClient({ url, concurrency: 3 });
    await client.executeMultiple("DROP TABLE IF EXISTS t; CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)");
    await body(client).finally(() => client.close());
  });
}

test("values come back unchanged, or are refused", async () => {
  const client = createClient({ url, intMode: "bigint" });
  const numbers = [1, -0, 0.1, 5e-324, 2 ** 63, -Infinity, 1n, 2n ** 63n - 1n, -(2n ** 63n)];
  for (const value of [
    ...numbers,
    null,
    "",
    "x'41'",
    '\ufeff\0"\\🦀',
    new ArrayBuffer(0),
    Uint8Array.of(0, 255).buffer,
  ]) {
    assert.deepEqual(await one(client, "SELECT ?", [value]), value);
  }
  assert.equal(await one(client, "SELECT hex(?)", [Buffer.from("abc").subarray(1, 2)]), "62");
  for (const value of [undefined, NaN, new Date(NaN), {}, [1], 2n ** 63n, "\ud83e"]) {
    await assert.rejects(client.execute("SELECT ?", [value]), /argument 1/);
  }
});

test("no mode rounds an integer", async () => {
  const read = (intMode) => one(createClient({ url, intMode }), "SELECT 9007199254740993");
  await assert.rejects(read(undefined), RangeError);
  assert.deepEqual([await read("auto"), await read("string")], [9007199254740993n, "9007199254740993"]);
});

test("a setting that cannot work is refused", () => {
  for (const name of ["authToken", "syncUrl", "encryptionKey", "tls", "fetch", "timeout", "intMode", "concurrency"]) {
    assert.throws(() => createClient({ url, [name]: "x" }), new RegExp(name));
    createClient({ url, [name]: undefined });
  }
});

test("rows without positions have only the names", async () => {
  const client = createClient({ url });
  const statement = { sql: "SELECT ? a, 'x' length, 3 a, x'41' b", args: [1], positions: false };
  const result = await client.execute(statement);
  const rows = [...result.rows];
  for await (const row of client.iterate(statement)) rows.push(row);
  const expected = Object.getOwnPropertyDescriptors({ a: 1, length: "x", b: Uint8Array.of(0x41).buffer });
  assert.deepEqual(rows.map(Object.getOwnPropertyDescriptors), [expected, expected]);
  assert.deepEqual(result.toJSON().rows, [[1, "x", 1, "QQ=="]]);
});

withTable("arguments and results", async (client) => {
  const { rows } = await client.execute("SELECT :a a, $b b, :a + 2 a, 4 length", { a: 1, $b: 2 });
  assert.deepEqual([rows, Array.from(rows[0])], [[{ a: 1, b: 2 }], [1, 2, 3, 4]]);
  for (const statement of [["SELECT ?"], ["SELECT 1", [1]], ["SELECT :toString", {}], ["SELECT 1; SELECT 2"]]) {
    await assert.rejects(client.execute(...statement), { code: "SQLITE_MISUSE" });
  }
  assert.equal((await client.execute(INSERT, [1])).toJSON().lastInsertRowid, "1");
  assert.equal((await client.execute(`${INSERT} ON CONFLICT DO NOTHING`, [1])).lastInsertRowid, undefined);
  assert.deepEqual((await client.execute("VALUES(1, 1), (2, 2.5)")).columnTypes, ["INTEGER", ""]);
});

withTable("a batch is atomic", async (client) => {
  for (const mode of ["write", "deferred"]) {
    const batch = client.batch([[INSERT, [1]], "-- empty", [INSERT, [1]], [INSERT, [2]]], mode);
    await assert.rejects(batch, { code: "SQLITE_CONSTRAINT", statementIndex: 2 });
    await assert.rejects(batch, LibsqlBatchError);
  }
  await assert.rejects(client.batch([[INSERT, [1]], "COMMIT"]), { code: "SQLITE_MISUSE" });
  await assert.rejects(client.batch([[INSERT, [1]]], "read"), { code: "SQLITE_READONLY" });
  assert.equal(await count(client), 0);
});

withTable("no transaction leaks into the pool, and no statement out of a transaction", async (client) => {
  await assert.rejects(client.executeMultiple("SELECT 1; pragma main.edition(2)"), /cannot change the edition/);
  await client.executeMultiple("PRAGMA edition; PRAGMA table_info(edition)");
  await assert.rejects(client.executeMultiple("BEGIN; INSERT INTO t(v) VALUES(1)"), /left a transaction open/);
  const tx = await client.transaction();
  const calls = [
    tx.execute(INSERT, [1]),
    tx.execute("INSERT OR ROLLBACK INTO t(v) VALUES(1)"),
    tx.execute(INSERT, [2]),
    tx.commit(),
    tx.execute(INSERT, [3]),
  ];
  const codes = (await Promise.allSettled(calls)).map(({ reason }) => reason?.code);
  assert.equal(codes.join(), ",SQLITE_CONSTRAINT,TRANSACTION_ABORTED,TRANSACTION_ABORTED,TRANSACTION_CLOSED");
  const closing = async (tx) => {
    await tx.execute(INSERT, [4]);
    client.close();
  };
  await assert.rejects(client.runTransaction(closing), { code: "TRANSACTION_CLOSED" });
  await assert.rejects(count(client), { code: "CLIENT_CLOSED" });
  client.reconnect();
  assert.equal(await client.runTransaction(count), 0);
});

withTable("a ROLLBACK statement closes its transaction, and frees its connection", async (client) => {
  for (let round = 0; round < 4; round++) {
    const tx = await client.transaction();
    const calls = [tx.execute(INSERT, [1]), tx.execute("ROLLBACK"), tx.execute(INSERT, [2])];
    const codes = (await Promise.allSettled(calls)).map(({ reason }) => reason?.code);
    assert.equal(codes.join(), ",,TRANSACTION_CLOSED");
  }
  assert.equal(await count(client), 0);
});

withTable("transaction_mode=read_committed leaves explicit modes serializable", async (other) => {
  const client = createClient(`${url}?transaction_mode=read_committed`);
  for (const mode of [undefined, "read", "deferred"]) {
    const tx = await client.transaction(mode);
    const before = await count(tx);
    await other.execute(INSERT, [`${mode}`]);
    assert.equal(await count(tx), before + (mode ? 0 : 1));
    await tx.commit();
  }
});

withTable("a PRAGMA of the client reaches all connections, and no other does", async (client) => {
  const settings = () => times(3, () => client.runTransaction((tx) => one(tx, "PRAGMA foreign_keys"), "read"));
  await client.migrate(["DELETE FROM t; DELETE FROM t"]);
  assert.deepEqual(await settings(), [1, 1, 1]);
  await times(3, () => count(client));
  await client.execute("PRAGMA foreign_keys=OFF");
  assert.deepEqual(await settings(), [0, 0, 0]);
  assert.equal(await one(createClient(`${url}?foreign_keys=off`), "PRAGMA foreign_keys"), 0);
});

withTable("the holder of the lock can read while the pool is full of waiters", async (client) => {
  const holder = await client.transaction();
  await holder.execute(INSERT, ["holder"]);
  const waiters = times(10, (i) => client.execute(INSERT, [i]));
  const canceled = client.execute({ sql: "DELETE FROM t", signal: AbortSignal.timeout(1) });
  await assert.rejects(canceled, { code: "SQLITE_INTERRUPT" });
  assert.equal(await count(client), 0);
  await Promise.all([holder.commit(), waiters]);
  assert.equal(await count(client), 11);
});

withTable("conflicts are retried", async (client) => {
  for (const mode of ["deferred", "concurrent"]) {
    await times(6, () => client.runTransaction(async (tx) => tx.execute(INSERT, [await count(tx)]), mode));
  }
  assert.equal(await count(client), 12);
});

withTable("a loop releases its file, and also works without one", async (client) => {
  const large = "SELECT zeroblob(2000000)";
  const files = () => readdirSync("/proc/self/fd").length;
  const before = files();
  for (let round = 0; round < 10; round++) for await (const _ of client.iterate(large)) break;
  assert(files() < before + 5);
  process.env.TMPDIR = "/nonexistent";
  const { value } = await client.iterate(`${INSERT} RETURNING (${large})`, [1]).next();
  assert.deepEqual([value[0].byteLength, await count(client)], [2000000, 1]);
});
