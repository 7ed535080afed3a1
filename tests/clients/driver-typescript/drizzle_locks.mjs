import { eq, gt, sql } from "drizzle-orm";
import { checkRebuilds } from "./drizzle_rebuilds.mjs";
import { account, entry } from "./drizzle_schema.mjs";
import { db } from "./example.mjs";
import { checkRowLocks } from "./row_locks.mjs";

export { stored } from "./drizzle.mjs";

const transaction = (work) => db.transaction(work);
const accounts = (tx) => tx.select().from(account);
const lock = (tx, id) =>
  accounts(tx)
    .where(sql`${eq(account.id, id)} for update`)
    .get();
const claim = (tx) => accounts(tx).where(sql`${gt(account.id, 1)} order by id limit 1 for update skip locked`);
const store = (tx, id, balance) => tx.update(account).set({ balance }).where(eq(account.id, id));

export async function prepare() {
  await checkRebuilds();
  await db.$client.executeMultiple(`CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER, opened, photo);
    CREATE TABLE entry(id INTEGER PRIMARY KEY, tag TEXT, accountId INTEGER REFERENCES account);
    INSERT INTO account(balance) VALUES(0), (0), (0)`);
  await checkRowLocks({ transaction, lock, claim, store });
}

export function write(tag) {
  return transaction(async (tx) => {
    await store(tx, 1, (await lock(tx, 1)).balance + 1);
    await tx.transaction((nested) => nested.insert(entry).values({ tag, accountId: 1 }));
  });
}
