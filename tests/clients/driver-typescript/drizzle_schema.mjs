import { blob, integer, sqliteTable, text } from "drizzle-orm/sqlite-core";

// The second version rebuilds this table, which must keep the rows of its child.
export const account = sqliteTable("account", {
  id: integer().primaryKey({ autoIncrement: process.env.SCHEMA_VERSION !== "1" }),
  balance: integer().notNull(),
  opened: integer({ mode: "timestamp_ms" }),
  photo: blob({ mode: "buffer" }),
});
export const entry = sqliteTable("entry", {
  id: integer().primaryKey(),
  tag: text(),
  accountId: integer().references(() => account.id, { onDelete: "cascade" }),
});
