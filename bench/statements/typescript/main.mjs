// The TypeScript program of bench/statements.py. usage: node main.mjs RQLITE_URL POSTGRES_URL

import { createInterface } from "node:readline";
import pg from "pg";
import { createClient } from "rqlitepp";

const ROW = "SELECT id, name, price FROM item WHERE id = $1";
const ROWS = "SELECT id, name, price FROM item WHERE id >= $1 AND id < $2";
const UPDATE = "UPDATE item SET price = price WHERE id = $1";
const INSERT = "INSERT INTO event VALUES($1, $2)";
const NOTE = "bought";
const BATCH_ROWS = 100;

function sumOf({ rows }) {
  let sum = 0;
  for (const { id, name, price } of rows) sum += id + name.length + price;
  return sum;
}

/** `execute` runs a statement, `inTransaction` calls its argument with such a function, and `insert` is a batch. */
function worksOf({ execute, inTransaction, insert }) {
  return {
    row: async (key) => sumOf(await execute(ROW, [key])),
    rows: async (key) => sumOf(await execute(ROWS, [key, key + 1000])),
    names: async (key) => sumOf(await execute(ROWS, [key, key + 1000], false)),
    transaction: (key) =>
      inTransaction(async (inside) => {
        const sum = sumOf(await inside(ROW, [key]));
        await inside(UPDATE, [key]);
        await inside(INSERT, [key, NOTE]);
        return sum;
      }),
    batch: async (key) => {
      await insert(Array.from({ length: BATCH_ROWS }, (_, i) => [key + i, NOTE]));
      return 0;
    },
  };
}

function onRqlite(client) {
  return worksOf({
    execute: (sql, args, positions) => client.execute({ sql, args, positions }),
    inTransaction: (work) => client.runTransaction((tx) => work((sql, args) => tx.execute(sql, args))),
    insert: (rows) => client.batch(rows.map((args) => ({ sql: INSERT, args }))),
  });
}

/** node-postgres has no batches. */
function onPostgres(client) {
  const execute = (sql, args) => client.query(sql, args);
  async function inTransaction(work) {
    await client.query("BEGIN");
    const result = await work(execute);
    await client.query("COMMIT");
    return result;
  }
  const insert = (rows) =>
    inTransaction(async () => {
      for (const args of rows) await execute(INSERT, args);
    });
  return worksOf({ execute, inTransaction, insert });
}

async function measure(work, seconds) {
  const [begun, cpuBefore] = [performance.now(), process.cpuUsage()];
  let [operations, sum] = [0, 0];
  do sum += await work(1 + ((operations++ * 7919) % 9000));
  while (performance.now() - begun < 1000 * seconds);
  const { user, system } = process.cpuUsage(cpuBefore);
  return { operations, seconds: (performance.now() - begun) / 1000, cpu_seconds: (user + system) / 1e6, sum };
}

const postgres = new pg.Client({ connectionString: process.argv[3] });
await postgres.connect();
const systems = { rqlite: onRqlite(createClient({ url: process.argv[2] })), postgres: onPostgres(postgres) };
for await (const line of createInterface({ input: process.stdin })) {
  const [system, work, seconds] = line.split(" ");
  console.log(JSON.stringify(await measure(systems[system][work], Number(seconds))));
}
await postgres.end();
