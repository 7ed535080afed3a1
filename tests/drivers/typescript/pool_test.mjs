// What one call of a client may leave behind for the next.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "rqlitepp";

const ORPHAN = "INSERT INTO t(parent) VALUES(404)";
const DUMP = `PRAGMA foreign_keys=OFF; BEGIN TRANSACTION; ${ORPHAN}; COMMIT;`;
const one = async (client, sql) => (await client.execute(sql)).rows[0][0];

async function newClient(options = "") {
  const client = createClient({ url: process.env.DATABASE_URL + options });
  await client.migrate(["DROP TABLE IF EXISTS t; CREATE TABLE t(id INTEGER PRIMARY KEY, parent REFERENCES t)"]);
  return client;
}

async function assertEnforced(client) {
  const calls = [
    client.execute(ORPHAN),
    client.execute(ORPHAN),
    client.executeMultiple(`PRAGMA automatic_index=ON; ${ORPHAN}`),
    client.batch([ORPHAN]),
    client.runTransaction((tx) => tx.execute(ORPHAN)),
    client.connect().then((connection) => connection.execute(ORPHAN).finally(() => connection.close())),
  ];
  await Promise.all(calls.map((call) => assert.rejects(call, { extendedCode: "SQLITE_CONSTRAINT_FOREIGNKEY" })));
}

for (const [script, error] of [
  [DUMP],
  ["pragma main.FOREIGN_KEYS(0); CREATE TABLE t(v); PRAGMA foreign_keys=ON", /already exists/],
  ["PRAGMA foreign_keys=OFF; BEGIN; DELETE FROM t", /left a transaction open/],
  ["PRAGMA foreign_keys=OFF; PRAGMA (", /syntax error/],
]) {
  test(`only foreign keys are restored after ${script}`, async () => {
    const client = await newClient();
    const call = client.executeMultiple(`PRAGMA recursive_triggers=ON; ${script}`);
    await (error ? assert.rejects(call, error) : call);
    await assertEnforced(client);
    assert.equal(await one(client, "PRAGMA recursive_triggers"), 1);
  });
}

test("batches, migrations and reserved connections leave foreign keys on", async () => {
  const client = await newClient();
  const off = "PRAGMA foreign_keys=OFF";
  await client.batch([off]);
  await client.migrate([off, ORPHAN]);
  await assertEnforced(client);
  await assert.rejects(client.migrate([off, "CREATE TABLE t(v)"]), /already exists/);
  await assert.rejects(client.migrate([DUMP]), { code: "SQLITE_MISUSE" });
  const connection = await client.connect();
  await connection.executeMultiple(DUMP);
  await connection.execute(ORPHAN);
  connection.close();
  await assertEnforced(client);
});

test("foreign keys stay as the application sets them", async () => {
  const client = await newClient("?foreign_keys=off");
  for (const [script, expected] of [
    [DUMP, 0],
    ["PRAGMA foreign_keys=ON; DELETE FROM t", 1],
    [DUMP, 1],
    [`${DUMP} SELECT 1`, undefined],
    ["PRAGMA foreign_keys=OFF; PRAGMA recursive_triggers=ON", 0],
    [DUMP, 0],
  ]) {
    await client.executeMultiple(script);
    if (expected !== undefined) assert.equal(await one(client, "PRAGMA foreign_keys"), expected, script);
  }
});

const [OFF, ON] = ["PRAGMA foreign_keys=OFF", "PRAGMA foreign_keys=ON"];
const PREPARE = `${OFF}; CREATE TABLE copy(id INTEGER PRIMARY KEY); INSERT INTO copy SELECT id FROM users`;
const SWAP = "DROP TABLE users; ALTER TABLE copy RENAME TO users";
const orders = (client) => one(client, "SELECT count(*) FROM orders WHERE user = 1");

async function withOrders(options) {
  const client = await newClient(options);
  await client.migrate([
    `DROP TABLE IF EXISTS orders; DROP TABLE IF EXISTS users; DROP TABLE IF EXISTS copy;
    CREATE TABLE users(id INTEGER PRIMARY KEY);
    CREATE TABLE orders(id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE ON UPDATE SET NULL,
      previous REFERENCES orders ON DELETE RESTRICT);
    INSERT INTO users VALUES(1); INSERT INTO orders(user) VALUES(1), (1)`,
  ]);
  return client;
}

for (const script of [PREPARE, `pragma main.'FOREIGN_KEYS'(no); BEGIN; SELECT typo; COMMIT; ${ON}`]) {
  test(`no action runs after ${script}`, async () => {
    const client = await withOrders();
    await client.executeMultiple(script).catch((error) => assert.match(error.message, /typo/));
    const cascade = "CREATE TABLE notes(parent REFERENCES t ON DELETE CASCADE)";
    for (const sql of [
      "DROP TABLE users",
      "DELETE FROM users",
      "REPLACE INTO users VALUES(1)",
      "UPDATE users SET id=2",
    ]) {
      for (const call of [
        () => client.execute(sql),
        () => client.executeMultiple(`PRAGMA automatic_index=ON; BEGIN; ${OFF}; ${sql}; COMMIT`),
        () => client.batch(["INSERT INTO t DEFAULT VALUES", "SELECT 1", sql]),
        () => client.batch([cascade, "DELETE FROM t"]),
        () => client.runTransaction((tx) => tx.execute(sql), "read_committed"),
        () => client.connect().then((connection) => connection.execute(sql).finally(() => connection.close())),
      ]) {
        await assert.rejects(call, /foreign_keys_after_script/);
      }
    }
    await assert.rejects(client.batch(["SELECT 1", "DELETE FROM typo"]), { statementIndex: 1 });
    const insert = (id) => ["INSERT INTO orders(id) VALUES(?)", [id]];
    const results = await client.batch([insert(8), insert(9), "DELETE FROM orders WHERE user IS NULL"]);
    assert.equal(results[2].rowsAffected, 2);
    assert.equal(await orders(client), 2);
    await client.execute(ON);
    await client.execute("DELETE FROM users");
    assert.equal(await orders(client), 0);
  });
}

for (const [options, ...scripts] of [
  ["", PREPARE, "UPDATE copy SET id = id", `${SWAP}; ${ON}`],
  ["", PREPARE, `${OFF}; ${SWAP}`, ON],
  ["", PREPARE, `${OFF}; BEGIN; ${SWAP}; ${ON}; COMMIT`],
  ["?foreign_keys_after_script=keep", PREPARE, SWAP, ON],
  ["?foreign_keys_after_script=restore", PREPARE],
]) {
  test(`child rows survive, and actions then run: ${options} ${scripts.slice(1)}`, async () => {
    const client = await withOrders(options);
    for (const script of scripts) await client.executeMultiple(script);
    assert.equal(await orders(client), 2);
    await client.execute("DELETE FROM users");
    assert.equal(await orders(client), 0);
  });
}

test("a transaction cannot begin on the pool", async () => {
  const client = await newClient();
  for (const sql of ["BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT a"]) {
    for (const call of [
      () => client.execute(sql),
      () => client.executeMultiple(sql),
      () => client.iterate(sql).next(),
    ]) {
      await assert.rejects(call, /use transaction\(\) or connect\(\)/);
    }
  }
});
