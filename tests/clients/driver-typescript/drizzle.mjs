import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { migrate } from "drizzle-orm/libsql/migrator";
import { isRetryable } from "rqlitepp";
import { account, entry } from "./drizzle_schema.mjs";
import { db } from "./example.mjs";

function kit(version, ...args) {
  return execFileSync("node_modules/.bin/drizzle-kit", args, {
    env: { ...process.env, SCHEMA_VERSION: version },
    encoding: "utf8",
  });
}

export async function prepare() {
  rmSync("migrations", { recursive: true, force: true });
  kit("1", "generate");
  kit("1", "migrate");
  const row = { id: 1, balance: 0, opened: new Date(), photo: Buffer.from([0, 255]) };
  await db.batch([db.insert(account).values(row), db.insert(entry).values({ accountId: 1 })]);
  kit("2", "generate", "--name=rebuild");
  assert.match(readFileSync("migrations/0001_rebuild.sql", "utf8"), /DROP TABLE `account`/);
  await migrate(db, { migrationsFolder: "migrations" });
  assert.match(kit("2", "push"), /No changes detected/);
  assert.equal(await db.$count(entry), 1);
  assert.deepEqual(await db.delete(account).returning(), [row]);
  assert.equal(await db.$count(entry), 0);
  await db.insert(account).values(row);
  await assert.rejects(db.insert(account).values(row), (error) => !isRetryable(error) && error.cause.rawCode === 1555);
}

export function write(tag) {
  return db.transaction(async (tx) => {
    const { balance } = await tx.select().from(account).get();
    await tx.update(account).set({ balance: balance + 1 });
    await tx.transaction((nested) => nested.insert(entry).values({ tag, accountId: 1 }).returning());
  });
}

export async function stored() {
  return { rows: await db.select().from(entry), count: (await db.select().from(account).get()).balance };
}
