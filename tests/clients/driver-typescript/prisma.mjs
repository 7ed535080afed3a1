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
  await db.account.create({ data });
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
