// Knex with the knexfile that the shell prints, in edition 2.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import knex from "knex";
import config from "./knexfile.mjs";

const db = knex(config);
const CHILDREN = ["CASCADE", "SET NULL", "RESTRICT", "NO ACTION"];
const childRows = () => Promise.all(CHILDREN.map((_, i) => db(`child${i}`)));

/** Knex's command runs it in a transaction, in which foreign keys cannot be turned off. */
function migrate(name, change) {
  const up = `(knex) => knex.schema.alterTable("account", ${change})`;
  const [file] = /migrations\/\S+/.exec(execFileSync("node_modules/.bin/knex", ["migrate:make", name]));
  writeFileSync(file, `export const up = ${up};\nexport const down = () => {};\n`);
  execFileSync("node_modules/.bin/knex", ["migrate:latest"], { encoding: "utf8" });
}

async function checkRebuilds() {
  for (const [i, action] of CHILDREN.entries()) {
    await db.schema.createTable(`child${i}`, (table) => {
      table.increments();
      table.integer("account").references("account.id").onDelete(action);
    });
    await db(`child${i}`).insert([2, 1, null, 2].map((account) => ({ account })));
  }
  const before = await childRows();
  rmSync("migrations", { recursive: true, force: true });
  migrate("1_drop", (table) => table.dropColumn("note"));
  assert.deepEqual(await childRows(), before);
  migrate("2_alter", (table) => table.integer("code").notNullable().defaultTo(7).alter());
  assert.deepEqual(await childRows(), before);
  await db.schema.alterTable("account", (table) => table.setNullable("code")); // outside of a transaction
  assert.deepEqual(await childRows(), before);
  assert.deepEqual(await db("account").first(), { id: 1, balance: 0, code: 41 });

  // COMMIT fails, and Knex then sends no ROLLBACK.
  await assert.rejects(
    db.transaction((tx) => tx.schema.dropTable("account")),
    { extendedCode: "SQLITE_CONSTRAINT_FOREIGNKEY" },
  );
  assert.equal((await db("account")).length, 2);
  await assert.rejects(db("account").del(), /FOREIGN KEY/);
  assert.deepEqual(await childRows(), before);
}

export async function prepare() {
  await db.schema.createTable("account", (table) => {
    table.increments();
    table.integer("balance").defaultTo(0);
    table.string("code");
    table.string("note");
  });
  await db.schema.createTable("entry", (table) => table.string("tag"));
  assert.deepEqual(
    await db("account").insert([
      { code: 41, balance: 0 },
      { code: 42, balance: 0 },
    ]),
    [2],
  );
  assert.deepEqual(await db("account").pluck("code"), ["41", "42"]);
  assert.equal(await db("account").update({ note: "n" }), 2);
  assert.deepEqual(await db("entry").insert({ tag: "t" }).returning("tag"), [{ tag: "t" }]);
  assert.equal(await db("entry").del(), 1);
  await checkRebuilds();
}

export function write(tag) {
  return db.transaction(async (tx) => {
    const { balance } = await tx("account").first();
    await tx("account")
      .where({ id: 1 })
      .update({ balance: balance + 1 });
    await tx.transaction((nested) => nested("entry").insert({ tag }));
  });
}

export async function stored() {
  return { rows: await db("entry"), count: (await db("account").first()).balance };
}

export const close = () => db.destroy();
