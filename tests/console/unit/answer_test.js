import assert from "node:assert/strict";
import { test } from "node:test";
import { AnswerReader } from "../../../src/admin/console/web/lib/answer.js";

const kAnswer =
  '{"results":[{"columns":["a,[b"," c "],"types":["integer","text"],"values":[[1,"x]]\\""],[2,{"blob":"AP8="}],[3,null]],' +
  '"more":true,"time":0.001},{"last_insert_id":9223372036854775807,"rows_affected":1},{"error":"no [such] {table"},{},' +
  '{"columns":["n"],"types":[""]},{"columns":["n"],"types":["real"],"values":[[1.0]],"time":1}],"time":0.25}';

/** @param {string} text @param {number} size */
function read(text, size) {
  const reader = new AnswerReader();
  for (let i = 0; i < text.length; i += size) reader.add(text.slice(i, i + size));
  return reader.end();
}

test("an answer is the same however it is cut", () => {
  for (let size = 1; size <= kAnswer.length; ++size) {
    const { results, time } = read(kAnswer, size);
    assert.equal(time, 0.25);
    assert.equal(results.length, 6);
    assert.deepEqual(results[0]?.columns, ["a,[b", " c "]);
    assert.deepEqual(
      [...(results[0]?.rows ?? [])].map((row) => String(row[1]?.hex?.() ?? row[1])),
      ['x]]"', "00ff", "null"],
    );
    assert.equal(results[0]?.more, true);
    assert.equal(results[0]?.time, 0.001);
    assert.equal(results[1]?.last_insert_id, 9223372036854775807n);
    assert.equal(results[2]?.error, "no [such] {table");
    assert.equal(results[4]?.rows.length, 0);
    assert.equal(String(results[5]?.rows.at(0)[0]), "1.0");
  }
});

test("an answer without its end is an error", () => {
  for (let i = 0; i < kAnswer.length; ++i) assert.throws(() => read(kAnswer.slice(0, i), 7), SyntaxError);
  assert.throws(() => read("leader not found", 99), SyntaxError);
});

test("the first rows are there before the last", () => {
  const reader = new AnswerReader();
  /** @type {any[]} */
  const seen = [];
  reader.onrows = (result, number) => seen.push([number, result.columns?.length, result.rows.length]);
  const middle = kAnswer.indexOf('[2,{"blob"');
  reader.add(kAnswer.slice(0, middle));
  assert.deepEqual(seen, [[0, 2, 1]]);
  reader.add(kAnswer.slice(middle));
  assert.equal(reader.end().results[0]?.rows.length, 3);
});

test("a million rows are read in a moment, and only what is looked at is parsed", () => {
  const piece = `[[1,"some text",2.5,null]${',[1,"some text",2.5,null]'.repeat(9999)}`;
  const reader = new AnswerReader();
  reader.add(`{"results":[{"columns":["a","b","c","d"],"types":["","","",""],"values":${piece}`);
  const begin = process.cpuUsage();
  for (let i = 1; i < 100; ++i) reader.add(`,${piece.slice(1)}`);
  reader.add("]}]}");
  const answer = reader.end();
  assert.equal(answer.results[0]?.rows.length, 1_000_000);
  assert.equal(answer.results[0]?.rows.at(999_999)[1], "some text");
  assert.ok(process.cpuUsage(begin).user < 3e6, "of processor time: 0.4 s where it was measured");
});
