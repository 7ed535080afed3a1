// In every mode except read_committed, the transactions and writes of one client take turns.

import assert from "node:assert/strict";
import timers from "node:timers/promises";
import { PrismaRqlite } from "rqlitepp/prisma";
import { PrismaClient } from "./client.mjs";

const limits = { maxWait: 60_000, timeout: 60_000 };

function connect(mode, options) {
  const url = process.env.DATABASE_URL.replace("&edition=2", mode && `&edition=2&transaction_mode=${mode}`);
  return new PrismaClient({ adapter: new PrismaRqlite({ url }, options), transactionOptions: limits });
}

const balanceIn = async (db) => (await db.account.findFirst()).balance;
const increment = (db) => db.account.updateMany({ data: { balance: { increment: 1 } } });

async function deposit(tx) {
  await tx.account.updateMany({ data: { balance: (await balanceIn(tx)) + 1 } });
}

/** Resolves to the function that commits it. */
function leaveOpen(db, work) {
  return new Promise((opened, failed) => {
    const ended = db.$transaction(async (tx) => {
      await work(tx);
      await new Promise((end) => opened(() => Promise.all([end(), ended])));
    });
    ended.catch(failed);
  });
}

async function checkTurns(mode) {
  const db = connect(mode);
  const before = await balanceIn(db);
  const burst = [() => db.$transaction(deposit), () => increment(db), () => db.$transaction([increment(db)])];
  await Promise.all([...burst, ...burst, ...burst, ...burst].map((call) => call()));
  await assert.rejects(db.$transaction([db.account.create({ data: { id: 1 } })]), { code: "P2002" });

  // Reads pass. Writes wait in the client, even for another table, so that the server never sees them wait.
  const commit = await leaveOpen(db, deposit);
  const ended = [];
  const waiting = [db.$executeRaw`DELETE FROM log`, db.$transaction(deposit)];
  const all = Promise.all(waiting.map((call) => call.then(() => ended.push(call))));
  for (let i = 0; i < 20; i++) assert.equal(await balanceIn(db), before + 12);
  assert.equal(ended.length, 0);
  await commit();
  await all;

  // The callback's own calls of the client do not wait for its end.
  await db.$transaction(async (tx) => {
    await deposit(tx);
    assert.equal(await db.$executeRaw`INSERT INTO log VALUES(1)`, 1);
    assert.equal(await db.$transaction(balanceIn), before + 14);
    assert.deepEqual(await db.$transaction([db.account.count()]), [1]);
    assert.equal(await tx.$transaction(balanceIn), before + 15);
  });
  await db.$disconnect();
}

await connect("").$executeRaw`CREATE TABLE log(v)`;
for (const mode of ["", "deferred", "concurrent"]) await checkTurns(mode);

// A transaction that the callback does not await follows the outer one, however slow this machine is.
const sleep = timers.setTimeout;
timers.setTimeout = (_, ...rest) => sleep(3_600_000, ...rest);
const plain = connect("");
const [start, later] = [await balanceIn(plain), []];
await plain.$transaction(async (tx) => {
  await deposit(tx);
  later.push(plain.$transaction(deposit));
  for (let i = 0; i < 20; i++) await balanceIn(tx); // enough for the other one to read, if it does not wait
});
await later[0];
assert.equal(await balanceIn(plain), start + 2);
timers.setTimeout = sleep;

// The application enables tracing later, as @prisma/instrumentation does.
const spans = [];
const helper = {
  ...globalThis.PRISMA_INSTRUMENTATION.helper,
  runInChildSpan: (span, work) => spans.push(span) && work(),
};
globalThis.V7_PRISMA_INSTRUMENTATION = globalThis.PRISMA_INSTRUMENTATION = { helper };
await checkTurns("");
assert(spans.some(({ name }) => name === "transaction"));

const together = connect("concurrent", { takeTurns: false });
const commit = await leaveOpen(together, balanceIn);
await together.$transaction(deposit);
await commit();
await together.$disconnect();
