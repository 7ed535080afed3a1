import assert from "node:assert/strict";
import { sql } from "drizzle-orm";
import { blob, integer, sqliteTable } from "drizzle-orm/sqlite-core";
import { db } from "./example.mjs";

const wallet = sqliteTable("wallet", {
  id: integer().primaryKey(),
  balance: integer(),
  opened: integer({ mode: "timestamp_ms" }),
  photo: blob({ mode: "buffer" }),
});
const row = { id: 1, balance: 0, opened: new Date(), photo: Buffer.from([0, 255]) };

await db.run(sql`CREATE TABLE wallet(id INTEGER PRIMARY KEY, balance INTEGER, opened INTEGER, photo BLOB)`);
const [, found] = await db.batch([db.insert(wallet).values(row), db.select().from(wallet)]);
assert.deepEqual(found, [row]);
await assert.rejects(db.insert(wallet).values(row), (error) => error.cause.rawCode === 1555);

async function deposit(tx) {
  const { balance } = await tx.select().from(wallet).get();
  await tx.transaction((nested) => nested.update(wallet).set({ balance: balance + 1 }));
}
await Promise.all([1, 2, 3].map(() => db.transaction(deposit)));
await assert.rejects(
  db.transaction((tx) => deposit(tx).then(() => tx.rollback())),
  /Rollback/,
);
