import assert from "node:assert/strict";
import { test } from "node:test";
import { write as writeFile } from "../../../src/admin/console/web/lib/export.js";
import { Bytes, RawText, Real } from "../../../src/admin/console/web/lib/json64.js";
import { safeFileName } from "../../../src/admin/console/web/lib/save.js";

/** The file's text, and what the format has changed. */
async function write(format, rows, columns = ["a", "b"]) {
  const { blob, changes } = await writeFile(format, { columns, table: 'my "t"' }, [rows]);
  return [Buffer.from(await blob.arrayBuffer()).toString(), changes];
}

test("a spreadsheet computes no text, and numbers stay numbers", async () => {
  const rows = [
    ["=1+1", -5],
    ["+49 30", new Real(-1)],
    ["@x", null],
    ["-", ""],
    ['a "b", c', "line\nfeed"],
  ];
  const [text, changes] = await write("csv", rows);
  assert.equal(text, '\uFEFFa,b\r\n\'=1+1,-5\r\n\'+49 30,-1.0\r\n\'@x,\r\n\'-,""\r\n"a ""b"", c","line\nfeed"\r\n');
  assert.match(changes, /apostrophe.*: 4\.$/);
  assert.deepEqual(await write("csv-raw", rows.slice(0, 1)), ["a,b\r\n=1+1,-5\r\n", null]);
  assert.equal((await write("csv", [], ["=cmd()"]))[0], "\uFEFF'=cmd()\r\n");
});

test("no cell is a formula, whichever separator the spreadsheet uses", async () => {
  const rows = ["a;=1+1", 'a;"=1+1"', "a\t@x", "a\n=1", " =1"].map((text) => [1, text]);
  for (const cell of (await write("csv", rows))[0].split(/[;\t\r\n]/)) assert.doesNotMatch(cell, /^[ "]*[=+@-]/);
});

test("JSON keeps all digits and tells equal columns apart", async () => {
  const rows = [
    [9223372036854775807n, Bytes.fromHex("00ff")],
    [new Real(1), null],
  ];
  const [text, changes] = await write("json", rows, ["a", "a"]);
  assert.equal(text, '[\n{"a":9223372036854775807,"a:1":{"$base64":true,"encoded":"AP8="}},\n{"a":1.0,"a:1":null}\n]\n');
  assert.match(changes, /renamed/);
  assert.deepEqual(JSON.parse((await write("json", []))[0]), []);
});

test("SQL puts back what was there", async () => {
  const [text] = await write("sql", [["it's", Bytes.fromHex("00")]]);
  assert.equal(text.split("\n")[2], `INSERT INTO "my ""t"""("a", "b") VALUES('it''s', x'00');`);
});

test("Markdown shows texts as they are", async () => {
  const [text] = await write("markdown", [["<img src=x>|", null]]);
  assert.equal(text, "| a | b |\n| --- | --- |\n| \\<img src=x\\>\\| | *NULL* |\n");
});

test("formats for people report text that is not UTF-8", async () => {
  for (const format of ["csv", "markdown"])
    assert.match((await write(format, [[RawText.of(Bytes.fromHex("fc")), 1]]))[1], /not UTF-8: 1/);
});

test("names of files are safe", () => {
  assert.equal(safeFileName("../../etc/passwd"), "_.._etc_passwd");
  assert.equal(safeFileName("<img src=x onerror=alert(1)>.csv"), "_img src=x onerror=alert(1)_.csv");
  assert.equal(safeFileName("con.txt"), "_con.txt");
  assert.equal(safeFileName("  "), "_");
  assert.equal(safeFileName("a\u202Egpj.exe"), "a_gpj.exe");
  assert.equal(safeFileName("Kunden 2026 – süß.csv"), "Kunden 2026 – süß.csv");
});
