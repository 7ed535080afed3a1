// Each way to apply drizzle-kit's rebuild of a parent table in edition 2.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { sql } from "drizzle-orm";
import { db } from "./example.mjs";

const CHILDREN = ["cascade", "set null", "restrict", "no action"];

function declare(columns, autoIncrement = false) {
  const child = (onDelete, i) => `export const child${i} = sqliteTable("child${i}",
    { id: integer().primaryKey(), post: integer().references(() => post.id, { onDelete: "${onDelete}" }) });`;
  writeFileSync(
    "posts.mjs",
    `import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
    export const post = sqliteTable("post", { id: integer().primaryKey({ autoIncrement: ${autoIncrement} }), ${columns} });
    ${CHILDREN.map(child).join("\n")}`,
  );
}

/** Only the dialect sqlite, which Payload uses, rebuilds a table for a changed default. */
function kit(command, ...args) {
  const dbCredentials = { url: process.env.DATABASE_URL.replace(/,[^/]*/, "") };
  const dialect = command === "generate" ? "sqlite" : "turso";
  writeFileSync("posts.json", JSON.stringify({ dialect, schema: "posts.mjs", out: "posts", dbCredentials }));
  const done = spawnSync("node_modules/.bin/drizzle-kit", [command, "--config=posts.json", ...args]);
  if (done.status !== 0) throw new Error(`drizzle-kit ${command} has failed: ${done.stdout}${done.stderr}`);
  return `${done.stdout}${done.stderr}`;
}

function generate(name, columns) {
  declare(columns);
  kit("generate", `--name=${name.slice(5)}`);
  return readFileSync(`posts/${name}.sql`, "utf8");
}

/** As in a migration of Payload: the script's PRAGMA foreign_keys=OFF has no effect in the transaction. */
function runInTransaction(script) {
  return db.transaction(async (tx) => {
    await tx.run(sql`UPDATE post SET state = state`);
    for (const statement of script.split("--> statement-breakpoint")) await tx.run(sql.raw(statement));
  });
}

const allRows = () =>
  Promise.all(["post", ...CHILDREN.map((_, i) => `child${i}`)].map((name) => db.all(`SELECT * FROM ${name}`)));
const definition = async () => (await db.get("SELECT sql FROM sqlite_schema WHERE name = 'post'")).sql;

export async function checkRebuilds() {
  rmSync("posts", { recursive: true, force: true });
  generate("0000_tables", 'state: text().default("new")');
  kit("migrate");
  await db.run("INSERT INTO post VALUES(1, 'a'), (2, 'b')");
  for (const i of CHILDREN.keys()) await db.run(`INSERT INTO child${i}(post) VALUES(2), (1), (NULL), (2)`);
  const before = await allRows();
  const assertRebuilt = async (pattern) => {
    assert.match(await definition(), pattern);
    assert.deepEqual(await allRows(), before);
  };

  const changesDefault = generate("0001_default", 'state: text().default("draft")');
  assert.match(changesDefault, /DROP TABLE `post`/);
  await runInTransaction(changesDefault);
  await assertRebuilt(/'draft'/);

  assert.match(generate("0002_required", 'state: text().notNull().default("final")'), /DROP TABLE `post`/);
  kit("migrate");
  await assertRebuilt(/'final' NOT NULL/);

  // The generated INSERT also copies the new column, which the old table lacks.
  const copiesMissing = generate("0003_editor", 'state: text().default("late"), editor: integer()');
  assert.match(copiesMissing, /SELECT "id", "state", "editor" FROM `post`/);
  await assert.rejects(runInTransaction(copiesMissing), (error) => /no such column.*editor/.test(error.cause.message));
  assert.throws(() => kit("migrate"), /has failed/);
  await assertRebuilt(/'final' NOT NULL/);

  declare('state: text().notNull().default("final")', true);
  assert.match(kit("push", "--verbose", "--force"), /DROP TABLE `post`/);
  await assertRebuilt(/AUTOINCREMENT/);

  await assert.rejects(db.run("DELETE FROM post"), (error) => /FOREIGN KEY/.test(error.cause.message));
}
