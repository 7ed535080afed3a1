// Prints the peak memory of the whole process in MB.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createClient } from "rqlitepp";

const sql = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000000)
  SELECT i, i + 0.5 AS real, printf('%080d', i) AS text FROM n`;
let count = 0;
for await (const { i, real, text } of createClient(process.env.DATABASE_URL).iterate(sql)) {
  assert(i === ++count && real === i + 0.5 && Number(text) === i);
}
assert.equal(count, 1e6);
console.log((/VmHWM:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8"))[1] * 1024) / 1e6);
