import assert from "node:assert/strict";
import { test } from "node:test";
import { joinTransactions, leavesOpen } from "../../../src/console/web/lib/script.js";
import { parameterSlots, split } from "../../../src/console/web/lib/sql.js";

const sent = (script) => joinTransactions(script, split(script)).map((one) => one.text);
const opens = (script) => leavesOpen(split(script).map((one) => one.text));

test("a transaction and the writes after it are one SQL string", () => {
  assert.deepEqual(sent("DELETE FROM t; begin; SELECT 1; COMMIT; DROP TABLE t; SELECT 2; SELECT 3"), [
    "DELETE FROM t;",
    "begin; SELECT 1; COMMIT; DROP TABLE t;",
    "SELECT 2;",
    "SELECT 3",
  ]);
  assert.deepEqual(sent("SAVEPOINT s; DELETE FROM t; RELEASE s"), ["SAVEPOINT s; DELETE FROM t; RELEASE s"]);
});

test("the BEGIN of a trigger is no transaction", () => {
  assert.equal(sent("CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; DELETE FROM t").length, 2);
});

test("ROLLBACK TO leaves the transaction open", () => {
  assert.equal(opens("BEGIN; SAVEPOINT s; ROLLBACK TRANSACTION TO s"), "begin");
  assert.equal(opens("BEGIN EXCLUSIVE; SELECT 1"), "immediate");
  assert.equal(opens("/* immediate */ BEGIN"), "begin");
  assert.equal(opens("BEGIN; ROLLBACK -- to nothing"), null);
});

test("parameters are numbered as SQLite numbers them", () => {
  assert.deepEqual(parameterSlots("SELECT :a, ?, :a, @a, $b, '?'"), ["a", null, "a", "b"]);
  assert.deepEqual(parameterSlots("SELECT ?2, ?1, ?2, ?"), [null, null, null]);
  assert.throws(() => parameterSlots("SELECT ?5"), /no value for \?5/);
});
