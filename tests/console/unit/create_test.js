// The statement that the form for a new table makes.
import assert from "node:assert/strict";
import test from "node:test";
import { tableSql } from "../../../src/admin/console/web/lib/create.js";

test("keys, rules, defaults and references", () => {
  assert.equal(
    tableSql("order", [
      { name: "id", type: "INTEGER", key: true, notNull: true, unique: true },
      { name: "who", type: "INTEGER", notNull: true, refers: 'a "b"' },
      { name: "state", type: "TEXT", fallback: "it's new", unique: true },
      { name: "at", type: "TEXT", fallback: "current_timestamp" },
      { name: "n", type: "REAL", fallback: "-1.5e3" },
      { name: "x", type: "ANY", fallback: "(1 + 2)" },
    ]),
    `CREATE TABLE "order"(
  "id" INTEGER PRIMARY KEY,
  "who" INTEGER NOT NULL REFERENCES "a ""b""",
  "state" TEXT UNIQUE DEFAULT 'it''s new',
  "at" TEXT DEFAULT current_timestamp,
  "n" REAL DEFAULT -1.5e3,
  "x" ANY DEFAULT (1 + 2)
) STRICT;`,
  );
  const both = [
    { name: "a", type: "TEXT", key: true },
    { name: "b", type: "TEXT", key: true },
  ];
  assert.equal(tableSql("t", both), 'CREATE TABLE "t"(\n  "a" TEXT,\n  "b" TEXT,\n  PRIMARY KEY ("a", "b")\n) STRICT;');
});

test("what is missing is said", () => {
  const column = { name: "a", type: "TEXT" };
  assert.throws(() => tableSql(" ", [column]), /needs a name/);
  assert.throws(() => tableSql("t", []), /at least one column/);
  assert.throws(() => tableSql("t", [column, { name: "", type: "TEXT" }]), /Column 2 needs a name/);
  assert.throws(() => tableSql("t", [column, { name: "A", type: "TEXT" }]), /Two columns are named A/);
});
