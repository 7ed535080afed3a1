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
