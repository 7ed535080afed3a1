// usage: node main.mjs MODULE prepare | work | verify LOG...
// A module exports prepare(), write(tag), and stored(), which returns the tags and an independent count of them.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { isRetryable } from "rqlitepp";

const [name, command, ...logs] = process.argv.slice(2);
const stack = await import(`./${name}.mjs`);

async function work(task) {
  for (let round = 0; !process.stdin.readableEnded; round++) {
    const tag = `${process.pid}-${task}-${round}`;
    try {
      await stack.write(tag);
      console.log(tag);
    } catch (error) {
      if (!isRetryable(error)) throw error;
      console.error(`     retryable: ${error.message}`);
    }
  }
}

if (command === "prepare") {
  await stack.prepare();
} else if (command === "work") {
  process.stdin.resume();
  await Promise.all([work(1), work(2)]);
} else {
  const acknowledged = logs.flatMap((log) => readFileSync(log, "utf8").trim().split("\n"));
  const { rows, count } = await stack.stored();
  assert.deepEqual(rows.map(({ tag }) => tag).sort(), acknowledged.sort());
  assert.equal(count, acknowledged.length);
}
await stack.close?.();
