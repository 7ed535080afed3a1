import assert from "node:assert/strict";
import { test } from "node:test";
import { Bytes, isTakenForBlob, parse, Real, stringify } from "../../../src/admin/console/web/lib/json64.js";

test("each type of SQLite stays what it is", () => {
  const row = parse(
    '[9223372036854775807, -9223372036854775808, 1.0, 1, "1", null, "NULL", {"blob":"AP8="}, 1e999, -0.0]',
  );
  assert.deepEqual(row.slice(0, 2), [9223372036854775807n, -9223372036854775808n]);
  assert.deepEqual(row.slice(3, 7), [1, "1", null, "NULL"]);
  assert.deepEqual(row.map(String).slice(2, 3), ["1.0"]);
  assert.equal(row[7].hex(), "00ff");
  assert.equal(row[7].size, 2);
  assert.equal(String(row[8]), "Inf");
  assert.equal(String(row[9]), "-0.0");
  assert.equal(stringify(row), '[9223372036854775807,-9223372036854775808,1.0,1,"1",null,"NULL",[0,255],1e999,-0.0]');
});

test("texts with anything in them", () => {
  for (const text of [
    'quote " and \\',
    "\\",
    "line\nfeed",
    "\0",
    "<img src=x onerror=alert(1)>",
    "😀 שלום",
    "",
    "]},{[",
  ]) {
    assert.equal(parse(JSON.stringify(text)), text);
    assert.deepEqual(parse(JSON.stringify({ [text || "x"]: [text, text] })), { [text || "x"]: [text, text] });
  }
});

test("what isn't JSON is refused, never half read", () => {
  const whole = '{"results":[{"columns":["a\\"b"],"values":[[1.5,"x",null,true]]}]}';
  assert.deepEqual(parse(whole).results[0].columns, ['a"b']);
  for (let i = 0; i < whole.length; ++i) assert.throws(() => parse(whole.slice(0, i)), SyntaxError, whole.slice(0, i));
  for (const bad of ["[1,]", "{,}", "nul", "[1 2]", "+1", "{a:1}", "1 2"])
    assert.throws(() => parse(bad), SyntaxError, bad);
});

test("bytes", () => {
  const all = Uint8Array.from({ length: 100_000 }, (_, i) => i % 256);
  const bytes = Bytes.of(all);
  assert.equal(bytes.size, all.length);
  assert.deepEqual(bytes.array(), all);
  assert.equal(bytes.hex(4), "00010203");
  assert.equal(Bytes.fromHex("00ff10").hex(), "00ff10");
  assert.equal(Bytes.fromHex("").size, 0);
  assert.ok(isTakenForBlob("x'00ff'") && isTakenForBlob("X''") && !isTakenForBlob("x'0'"));
});

test("a REAL keeps its value", () => {
  for (const value of [0.1, 1e21, 1e300, 123456789012345680000, 5e-324, 2 ** 53]) {
    const text = String(new Real(value));
    assert.equal(Number(text), value);
    assert.match(text, /[.e]/);
  }
});
