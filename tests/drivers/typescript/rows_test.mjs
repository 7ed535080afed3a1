// The decoding of rows, judged by JSON.parse and BigInt.

import assert from "node:assert/strict";
import { test } from "node:test";
import { JsonReader } from "./node_modules/rqlitepp/dist/json.js";
import { Reply } from "./node_modules/rqlitepp/dist/reply.js";
import { resultSetOf, rowsOf } from "./node_modules/rqlitepp/dist/results.js";
import { Spool } from "./node_modules/rqlitepp/dist/spool.js";
import { below, mutate, pick, some } from "./random.mjs";

const digits = (count) => Array.from({ length: count }, () => pick([..."0019", below(10)])).join("");
const integer = () => pick(["", "-"]) + pick([BigInt(digits(1 + below(19))), 2n ** 53n - 2n + BigInt(below(4))]);
const real = () => `${pick([integer(), "-0"])}.${digits(1 + below(pick([3, 18])))}${pick(["", "", "e-7", "e999"])}`;
const text = () => JSON.stringify(some(() => pick([...'"\\[],\n é🦀ab', "x".repeat(below(40))])).join(""));
const literal = () => pick([integer, real, text, () => "null"])();
const exactly = (json) => (/^-?\d+$/.test(json) ? BigInt(json) : JSON.parse(json));

function spoolOf(json) {
  const spool = new Spool();
  spool.append(Buffer.from(json));
  return spool;
}

function replyOf(columns, types, rows) {
  const result = `{"columns":${JSON.stringify(columns)},"types":${JSON.stringify(types)},"values":${rows}}`;
  return Reply.parse(spoolOf(`{"results":[${result}],"request_number":1}`), 1);
}

function outcomeOf(...response) {
  const { results, body } = replyOf(...response);
  return { statement: { verb: "SELECT" }, result: results[0], body };
}

test("numbers and strings are exact in any window, also after damage that leaves valid JSON", () => {
  const read = (json) => new JsonReader(spoolOf(json), 0, 1 + below(pick([5, 100]))).value();
  const rounded = (value) => (typeof value === "bigint" ? Number(value) : value);
  const unsigned = (value) => (Array.isArray(value) ? value.map(unsigned) : rounded(value) || 0);
  for (let round = 0; round < 5000; round++) {
    const literals = some(literal);
    const json = `[${literals.join(pick([",", " , "]))}]`;
    assert.deepEqual(read(json), literals.map(exactly), json);

    const damaged = Buffer.from(mutate(json, [...'"\\[],.-e09 '])).toString();
    const [found, judged] = [read, JSON.parse].map((parse) => {
      try {
        return unsigned(parse(damaged));
      } catch (error) {
        assert(error instanceof SyntaxError, damaged);
        return undefined;
      }
    });
    if (judged && damaged.startsWith("[")) assert.deepEqual(found, judged, damaged);
  }
});

test("a row has the properties of libSQL's, in every integer mode", () => {
  const modes = {
    bigint: (value) => value,
    string: String,
    auto: (value) => (Number.isSafeInteger(Number(value)) ? Number(value) : value),
  };
  for (let round = 0; round < 2000; round++) {
    const columns = some(() => pick(["a", "b", "length", "0", "1", "7", "01", "toString", "values", ""]));
    const [rows, mode] = [some(() => columns.map(literal)), pick(Object.keys(modes))];
    const expected = rows.map((literals) => {
      const values = literals.map(exactly).map((value) => (typeof value === "bigint" ? modes[mode](value) : value));
      const properties = {};
      for (const [key, value] of [["length", values.length], ...values.entries()]) {
        properties[key] = { value, writable: false, enumerable: false, configurable: false };
      }
      for (const [i, name] of columns.entries()) {
        if (Object.hasOwn(properties, name)) continue;
        properties[name] = { value: values[i], writable: true, enumerable: true, configurable: true };
      }
      return [Object.prototype, properties];
    });
    const outcome = outcomeOf(columns, [], `[${rows.map((row) => `[${row}]`)}]`);
    const found = pick([() => resultSetOf(outcome, mode).rows, () => [...rowsOf(outcome, mode)]])();
    const describe = (row) => [Object.getPrototypeOf(row), Object.getOwnPropertyDescriptors(row)];
    assert.deepEqual(found.map(describe), expected);
  }
});

test("a column keeps only a type that all of its values have", () => {
  for (const [reported, values, expected] of [
    ["integer", "null 1 9007199254740991", "INTEGER"],
    ["integer", "1 9007199254740992", ""],
    ["integer", "1 2.0", ""],
    ["integer", "null 9007199254740992 2.0", "DECIMAL"],
    ["datetime", "9007199254740992 2.0", "DATETIME"],
    ["real", "2.0 1", ""],
    ["text", '"a" {"blob":""}', ""],
    ["blob", '{"blob":""} null', "BLOB"],
    ["varchar", '1 "a"', "VARCHAR"],
  ]) {
    const outcome = outcomeOf(["a"], [reported], `[${values.split(" ").map((value) => `[${value}]`)}]`);
    assert.deepEqual(resultSetOf(outcome, "auto").columnTypes, [expected], values);
  }
});

test("a replay tells rows of any size apart", () => {
  for (const size of [0, 1000, 1024, 70_000]) {
    const digestOf = (last) => replyOf(["a"], [], `[["${"x".repeat(size)}"],[${last}]]`).digest();
    assert.equal(new Set(["1", "1", "2", "1.0"].map(digestOf)).size, 3);
  }
});
