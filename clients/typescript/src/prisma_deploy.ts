#!/usr/bin/env node
// Prisma's own migration engine takes no driver, and opens only SQLite files.

import { createHash, randomUUID } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Client, Transaction } from "./api";
import { createClient } from "./client";
import { asError } from "./errors";
import { parseScript } from "./statement";

const USAGE = `usage: DATABASE_URL=rqlite://HOST:4001 rqlitepp-prisma-deploy [DIRECTORY]

Applies the pending migrations of DIRECTORY (default: prisma/migrations), like "prisma migrate deploy".
Each migration is one transaction. Several processes may run this command at once.`;

const CREATE_TABLE = `CREATE TABLE IF NOT EXISTS _prisma_migrations (
  id TEXT PRIMARY KEY NOT NULL, checksum TEXT NOT NULL, finished_at DATETIME, migration_name TEXT NOT NULL, logs TEXT,
  rolled_back_at DATETIME, started_at DATETIME NOT NULL DEFAULT current_timestamp,
  applied_steps_count INTEGER UNSIGNED NOT NULL DEFAULT 0)`;
const FIND = "SELECT checksum, finished_at FROM _prisma_migrations WHERE migration_name = ? AND rolled_back_at IS NULL";
const RECORD = `INSERT INTO _prisma_migrations(id, checksum, migration_name, started_at, finished_at, applied_steps_count)
  VALUES(?, ?, ?, ?, ?, 1)`;
const FOREIGN_KEYS_OFF = /^PRAGMA\s+foreign_keys\s*[=(]\s*['"]?(OFF|0|false|no)\b/i;

async function main(args: string[]): Promise<void> {
  const [directory = "prisma/migrations", ...rest] = args;
  const url = process.env.DATABASE_URL;
  if (args.includes("--help") || args.includes("-h")) return console.log(USAGE);
  if (!url || rest.length > 0 || directory.startsWith("-")) throw new Error(USAGE);
  const migrations = readdirSync(directory)
    .filter((name) => statSync(join(directory, name)).isDirectory())
    .sort()
    .map((name) => ({ name, script: readScript(join(directory, name, "migration.sql")) }));
  if (migrations.length === 0) throw new Error(`${directory} has no migrations`);
  const client = createClient({ url, intMode: "auto" });
  await client.execute(CREATE_TABLE);
  for (const { name, script } of migrations) {
    try {
      if (await apply(client, name, script)) console.log(`applied ${name}`);
    } catch (error) {
      throw new Error(`migration ${name} failed: ${asError(error).message}`);
    }
  }
  console.log("the database is up to date");
}

function readScript(path: string): string {
  const bytes = readFileSync(path);
  const script = bytes.toString();
  if (!bytes.equals(Buffer.from(script))) throw new Error(`${path} is not UTF-8; save it in that encoding`);
  return script;
}

/** Returns false if the database already has the migration. */
async function apply(client: Client, name: string, script: string): Promise<boolean> {
  const statements = parseScript(script)
    .filter(({ verb }) => verb !== "BEGIN" && verb !== "COMMIT")
    .map(({ sql }) => sql);
  // The script's own PRAGMA has no effect inside of the transaction.
  const rebuildsTables = statements.some((sql) => FOREIGN_KEYS_OFF.test(sql));
  client.reconnect(); // undoes the previous migration's PRAGMA
  if (rebuildsTables) await client.execute("PRAGMA foreign_keys=OFF");
  return client.runTransaction(async (transaction) => {
    if (await wasApplied(transaction, name, script)) return false;
    const started = new Date();
    await transaction.batch(statements);
    if (rebuildsTables) {
      for await (const { table, parent } of transaction.iterate("PRAGMA foreign_key_check")) {
        throw new Error(`a row of ${table} refers to a missing row of ${parent}; correct or delete it`);
      }
    }
    await transaction.execute(RECORD, [randomUUID(), checksum(script), name, started, new Date()]);
    return true;
  }, "write");
}

async function wasApplied(transaction: Transaction, name: string, script: string): Promise<boolean> {
  const [record] = (await transaction.execute(FIND, [name])).rows;
  if (!record) return false;
  if (record.finished_at === null) {
    throw new Error("an earlier attempt did not finish; undo its changes, and delete its row of _prisma_migrations");
  }
  const forms = [script, script.replace(/\r?\n/g, "\n"), script.replace(/\r?\n/g, "\r\n")]; // git converts line ends
  if (forms.some((form) => checksum(form) === record.checksum)) return true;
  throw new Error("its file has changed since it was applied; restore the file, and add a new migration");
}

function checksum(script: string): string {
  return createHash("sha256").update(script).digest("hex");
}

main(process.argv.slice(2)).catch((error) => {
  console.error(asError(error).message);
  process.exitCode = 1;
});
