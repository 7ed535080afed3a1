import assert from "node:assert/strict";
import * as kysely from "kysely";
import { db } from "./example.mjs";

const { Migrator } = await import("kysely/migration").catch(() => kysely); // it has moved in 0.29

function table(name, column, type) {
  return {
    up: (db) => db.schema.createTable(name).addColumn(column, type).execute(),
    down: (db) => db.schema.dropTable(name).execute(),
  };
}

export async function prepare() {
  const migrations = { 1: table("account", "balance", "integer"), 2: table("entry", "tag", "text") };
  const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } });
  for (const [step, expected] of [
    ["migrateToLatest", "account,entry"],
    ["migrateDown", "account"],
    ["migrateUp", "account,entry"],
  ]) {
    assert.ifError((await migrator[step]()).error);
    assert.equal((await db.introspection.getTables()).map(({ name }) => name).join(), expected);
  }
  assert.equal((await db.insertInto("account").values({ balance: 0 }).executeTakeFirst()).insertId, 1n);
}

export function write(tag) {
  return db.transaction().execute(async (tx) => {
    const { balance } = await tx.selectFrom("account").selectAll().executeTakeFirst();
    await tx
      .updateTable("account")
      .set("balance", balance + 1)
      .execute();
    await tx.insertInto("entry").values({ tag }).execute();
  });
}

export async function stored() {
  const { balance } = await db.selectFrom("account").selectAll().executeTakeFirst();
  return { rows: await db.selectFrom("entry").selectAll().execute(), count: balance };
}
