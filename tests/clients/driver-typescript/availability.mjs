// The application of availability_test.py. usage: node availability.mjs drizzle|prisma

import { createInterface } from "node:readline";
import { db } from "./db.mjs";

async function withDrizzle() {
  const { eq, sql } = await import("drizzle-orm");
  const { integer, sqliteTable, text } = await import("drizzle-orm/sqlite-core");
  const account = sqliteTable("account", { id: integer().primaryKey(), balance: integer() });
  const deposit = sqliteTable("deposit", {
    id: integer().primaryKey(),
    tag: text(),
    account_id: integer(),
    created_at: text().default(sql`(strftime('%Y-%m-%dT%H:%M:%f'))`),
  });
  return (tag, id) =>
    db.transaction(async (tx) => {
      const isAccount = eq(account.id, id);
      const { balance } = await tx.select().from(account).where(isAccount).get();
      const changes = { balance: balance + 1 };
      await tx.update(account).set(changes).where(isAccount);
      return tx.insert(deposit).values({ tag, account_id: id }).returning().get();
    });
}

function withPrisma(tag, id) {
  return db.$transaction(async (tx) => {
    await tx.account.findUniqueOrThrow({ where: { id } });
    const [{ balance }] = await tx.$queryRaw`SELECT balance FROM account WHERE id = ${id} FOR UPDATE`;
    await tx.account.update({ where: { id }, data: { balance: Number(balance) + 1 } });
    return tx.deposit.create({ data: { tag, account_id: id } });
  });
}

const serve = process.argv[2] === "prisma" ? withPrisma : await withDrizzle();
console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const [tag, account] = line.split(" ");
  serve(tag, Number(account)).then(
    ({ id, created_at }) => console.log(`ok ${tag} ${id} ${created_at}`),
    (error) => console.log(`failed ${tag} ${JSON.stringify((error.cause ?? error).message ?? error.message)}`),
  );
}
