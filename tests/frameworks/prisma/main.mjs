import assert from "node:assert/strict";
import { PrismaRqlite } from "rqlitepp/prisma";
import { PrismaClient } from "./client.mjs";
import { db } from "./example.mjs";

assert.equal(await db.entry.count(), 1, "the rebuild has deleted a child row");

const data = { id: 2, balance: 7, big: 2n ** 60n, opened: new Date() };
await db.account.create({ data: { ...data, entries: { create: {} } } });
await db.account.update({ where: { id: 2 }, data: { balance: { divide: 2 }, big: { increment: 1 } } });
assert.deepEqual(await db.account.delete({ where: { id: 2 } }), { ...data, balance: 3, big: data.big + 1n });

await assert.rejects(db.account.create({ data: { id: 1 } }), { code: "P2002" });
await assert.rejects(db.entry.create({ data: { accountId: 9 } }), { code: "P2003" });

async function deposit(tx) {
  const { balance } = await tx.account.findFirst();
  await tx.account.update({ where: { id: 1 }, data: { balance: balance + 1, entries: { create: {} } } });
}
await Promise.all([1, 2, 3].map(() => db.$transaction(deposit, { isolationLevel: "Serializable" })));

const lockAndDeposit = (tx) => tx.$queryRaw`SELECT id FROM Account FOR UPDATE`.then(() => deposit(tx));
await Promise.all([1, 2].map(() => db.$transaction(lockAndDeposit)));

// Beside the holder of the write lock, queries and transactions that only read do not wait.
const url = process.env.DATABASE_URL.replace("&edition=2", "");
const serializable = new PrismaClient({ adapter: new PrismaRqlite({ url }) });
await db.$transaction(async (tx) => {
  await deposit(tx);
  assert.equal(await db.entry.count(), 6);
  for (const [client, isolationLevel] of [[db], [serializable, "ReadCommitted"], [serializable, "RepeatableRead"]]) {
    const [rows, count] = await client.$transaction([client.entry.findMany(), client.entry.count()], {
      isolationLevel,
      timeout: 60_000,
      maxWait: 60_000,
    });
    assert.deepEqual([rows.length, count], [6, 6]);
  }
});
await serializable.$disconnect();

// In edition 2, transactions on different rows overlap without a mode in the URL.
const lockEntry = (tx) => tx.$queryRaw`SELECT id FROM Entry LIMIT 1 FOR UPDATE SKIP LOCKED`;
const locked = await db.$transaction(async (tx) => [...(await lockEntry(tx)), ...(await db.$transaction(lockEntry))]);
assert.equal(new Set(locked.map(({ id }) => id)).size, 2);

await assert.rejects(
  db.$transaction((tx) => deposit(tx).then(() => Promise.reject(new Error("abandoned")))),
  /abandoned/,
);
await db.$disconnect();
