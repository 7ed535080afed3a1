import assert from "node:assert/strict";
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
await Promise.all([1, 2, 3].map(() => db.$transaction(deposit)));
await assert.rejects(
  db.$transaction((tx) => deposit(tx).then(() => Promise.reject(new Error("abandoned")))),
  /abandoned/,
);
await db.$disconnect();
