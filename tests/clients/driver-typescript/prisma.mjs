import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { PrismaClient } from "@prisma/client";
import { isRetryable } from "rqlitepp";
import { PrismaRqlite } from "rqlitepp/prisma";
import { db } from "./example.mjs";

const url = process.env.DATABASE_URL;
const run = (program, ...args) => promisify(execFile)(`node_modules/.bin/${program}`, args);
const deploy = () => run("rqlitepp-prisma-deploy");

export async function prepare() {
  rmSync("prisma", { recursive: true, force: true });
  mkdirSync("prisma");
  writeFileSync("prisma/first.prisma", readFileSync("schema.prisma", "utf8").replace("@default(0)", ""));
  await run("prisma", "migrate", "dev", "--name=first", "--schema=prisma/first.prisma");
  await deploy();
  const data = {
    id: 1,
    balance: 0,
    big: 2n ** 62n + 1n,
    opened: new Date(),
    photo: new Uint8Array([0, 255]),
    notes: { a: [1] },
    active: true,
  };
  await db.account.create({
    data: {
      ...data,
      entries: {
        create: [
          { tag: "a", amount: 1 },
          { tag: "b", amount: 2.5 },
        ],
      },
    },
  });
  await run("prisma", "migrate", "dev", "--name=rebuild");
  const outputs = await Promise.all([deploy(), deploy()]);
  assert.equal(outputs.filter(({ stdout }) => /applied \d+_rebuild/.test(stdout)).length, 1);
  await checkHistoryAndFailedMigrations();
  await checkErrors();

  const sums = await db.entry.groupBy({ by: "tag", _sum: { amount: true }, orderBy: { tag: "asc" } });
  assert.equal(sums.map(({ _sum }) => _sum.amount).join(), "1,2.5");
  assert.deepEqual(await db.$queryRaw`SELECT max(big) AS big FROM Account`, [{ big: data.big }]);
  assert.deepEqual(await db.account.delete({ where: { id: 1 } }), data);
  assert.equal(await db.entry.count(), 0);
  await checkIntegers(db);
  await db.$transaction(checkIntegers);
  await checkFractions();
  await db.account.create({ data });
}

async function checkIntegers({ account, entry }) {
  const where = { id: 2 };
  await account.create({ data: { id: 2, balance: 7, big: 2n ** 60n, entries: { create: { tag: "", amount: 5 } } } });
  await account.update({ where, data: { balance: { divide: 2 }, big: { increment: 1 } } });
  await account.updateMany({ where, data: { balance: { multiply: 2 }, big: { increment: 1n } } });
  await entry.updateMany({ data: { amount: { divide: 2 } } });
  assert.equal(String((await entry.findFirst()).amount), "2.5");
  const { balance, big } = await account.delete({ where });
  assert.deepEqual([balance, big], [6, 2n ** 60n + 2n]);
}

async function checkFractions() {
  await db.$executeRaw`CREATE TABLE prices(v DECIMAL(65,30))`;
  await db.$executeRaw`INSERT INTO prices VALUES(5), (19.99), (1 << 60)`;
  for (const intMode of ["auto", "bigint"]) {
    const client = new PrismaClient({ adapter: new PrismaRqlite({ url, intMode }) });
    for (const order of ["ASC", "DESC"]) {
      const rows = await client.$queryRawUnsafe(`SELECT v, v + 0 AS sum FROM prices ORDER BY v ${order}`);
      assert.equal(Object.values(rows[1]).join(), "19.99,19.99");
    }
  }
}

async function checkHistoryAndFailedMigrations() {
  const path = "prisma/migrations/9_manual";
  const deployScript = (sql) => {
    writeFileSync(`${path}/migration.sql`, sql);
    return deploy();
  };
  mkdirSync(path);
  await assert.rejects(deployScript("DELETE FROM Entry; nonsense"), /9_manual failed.*syntax error/);
  await assert.rejects(deployScript("PRAGMA foreign_keys=OFF; DELETE FROM Account"), /missing row of Account/);
  await assert.rejects(deployScript(Buffer.from("SELECT 'é'", "latin1")), /not UTF-8/);
  await deployScript("\ufeff-- empty\r\n");
  await assert.rejects(deployScript("DELETE FROM Entry"), /has changed/);
}

async function checkErrors() {
  await assert.rejects(db.account.create({ data: { id: 1 } }), { code: "P2002" });
  await assert.rejects(db.entry.create({ data: { tag: "", accountId: 9 } }), { code: "P2003" });
  const deferred = new PrismaClient({ adapter: new PrismaRqlite({ url: `${url}?transaction_mode=deferred` }) });
  const overtaken = async (tx) => {
    await tx.account.findMany();
    await db.account.updateMany({ data: { balance: 1 } });
    await tx.account.deleteMany();
  };
  await assert.rejects(deferred.$transaction(overtaken, { maxWait: 60_000, timeout: 60_000 }), isRetryable);
  await db.account.updateMany({ data: { balance: 0 } });
}

export function write(tag) {
  return db.$transaction(async (tx) => {
    const { balance } = await tx.account.findFirst();
    await tx.account.update({ where: { id: 1 }, data: { balance: balance + 1, entries: { create: { tag } } } });
  });
}

export async function stored() {
  return { rows: await db.entry.findMany(), count: (await db.account.findFirst()).balance };
}
