import assert from "node:assert/strict";
import { test } from "node:test";
import { affinityOf, storedIn, typedFor, typeFor, warningFor } from "../../../src/admin/console/web/lib/column.js";
import { Numeral } from "../../../src/admin/console/web/lib/json64.js";
import { withEdit } from "../../../src/admin/console/web/lib/parameter.js";
import { literal } from "../../../src/admin/console/web/lib/sql.js";

const columnOf = (type) => ({ name: "c", type, affinity: affinityOf(type, true) });
const typed = (text, type) => typedFor({ type: typeFor(columnOf(type)), text }, columnOf(type));

test("what is typed gets the type of its column", () => {
  for (const [text, type, sql] of [
    ["3.10", "TEXT", "'3.10'"],
    ["12345678901234567.89", "varchar(30)", "'12345678901234567.89'"],
    ["cafe", "BLOB", "x'cafe'"],
    ["9223372036854775807", "INT", "9223372036854775807"],
    ["1.5", "", "1.5"],
    ["3.10", "", "'3.10'"],
    ["007", "ANY", "'007'"],
  ])
    assert.equal(literal(typed(text, type)), sql);
  assert.throws(() => typed("coffee", "BLOB"), /hex digits/);
  assert.equal(storedIn(new Numeral("3.10"), columnOf("TEXT")), "3.10");
});

test("there is a warning where the column changes a value or keeps it against its type", () => {
  const warning = (value, type) => warningFor(value, columnOf(type)) ?? "none";
  assert.match(warning("12345678901234567.89", "DECIMAL(20,2)"), /rounded/);
  assert.match(warning("9223372036854775809", "INT"), /rounded/);
  assert.match(warning(9007199254740993n, "REAL"), /rounded/);
  assert.match(warning(new Numeral("1e400"), ""), /rounded/);
  assert.match(warning("007", "INT"), /leading zeros/);
  assert.match(warning("1,5", "REAL"), /not a number/);
  assert.match(warning("00ff10", "BLOB"), /not a BLOB/);
  for (const text of ["3.10", "0.10000000000000001", "9223372036854775807", " 1e3", "0.0"])
    assert.equal(warning(text, "NUMERIC"), "none", text);
  for (const value of ["2026-01-02", "2026-01-02T03:04:05.6+01:00", "1706670245", -631152000000, "", null])
    assert.equal(warning(value, "DATETIME"), "none", value);
  for (const text of ["31.01.2024", "1/31/24", "2023-02-29", "2024-13-01", "2024-01-31 3:04", "03:04"])
    assert.match(warning(text, "DATE"), /does not read as a date/, text);
  for (const value of [45322, "45322.5", new Numeral("45322.50"), 20240131])
    assert.match(warning(value, "timestamp"), /number, not as a date/);
  assert.equal(warning("03:04", "TIME"), "none");
  assert.equal(warning("1/31/24", "TEXT"), "none");
});

test("an edit keeps the line breaks that it does not touch", () => {
  assert.equal(withEdit("a\r\nb", "a\nbc"), "a\r\nbc");
  assert.equal(withEdit("a\r\nb", "a\nb\nc"), "a\r\nb\r\nc");
  assert.equal(withEdit("a\r\nb\nc\rd", "a\nB\nc\nd"), "a\r\nB\nc\rd");
  assert.equal(withEdit("a\r\nb", "ab"), "ab");
});
