import assert from "node:assert/strict";
import { sql } from "kysely";
import { db } from "./example.mjs";
import { checkRowLocks } from "./row_locks.mjs";

export { stored } from "./kysely.mjs";

const transaction = (work) => db.transaction().execute(work);
const accounts = (tx) => tx.selectFrom("account").selectAll();
const lock = (tx, id) => accounts(tx).where("id", "=", id).forUpdate().executeTakeFirst();
const claim = (tx) => accounts(tx).where("id", ">", 1).orderBy("id").limit(1).forUpdate().skipLocked().execute();
const store = (tx, id, balance) => tx.updateTable("account").set({ balance }).where("id", "=", id).execute();

export async function prepare() {
  await sql`CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER)`.execute(db);
  await sql`CREATE TABLE entry(tag TEXT)`.execute(db);
  await sql`INSERT INTO account VALUES(1, 0), (2, 0), (3, 0)`.execute(db);
  await assert.rejects(db.deleteFrom("account").where("deleted_at", "is not", null).execute(), /no such column/);
  await checkRowLocks({ transaction, lock, claim, store });
}

export function write(tag) {
  return transaction(async (tx) => {
    await store(tx, 1, (await lock(tx, 1)).balance + 1);
    await tx.insertInto("entry").values({ tag }).execute();
  });
}
