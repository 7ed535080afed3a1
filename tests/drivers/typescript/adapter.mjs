// Serves the commands of scenarios_test.py with the TypeScript driver. usage: node adapter.mjs URL

import { createInterface } from "node:readline";
import { createClient, isRetryable } from "rqlitepp";

const url = process.argv[2];
const results = [];
let connection;

async function connect() {
  connection = await createClient({ url }).connect();
  return {};
}

async function serve(command) {
  if ("background" in command) {
    void createClient({ url }).execute(command.background);
    return {};
  }
  if ("insert_id_of" in command) {
    const id = results[command.insert_id_of].lastInsertRowid;
    return { insert_id: id === undefined ? null : Number(id) };
  }
  const signal = command.cancel_after_ms && AbortSignal.timeout(command.cancel_after_ms);
  const result = await connection.execute({ sql: command.sql, args: command.parameters, signal });
  const rows = result.rows.map((row) => Array.from(row));
  return { rows, affected: result.rowsAffected, result: results.push(result) - 1 };
}

async function respond(work) {
  const describe = (error) => ({
    error: error.extendedCode ?? error.stack,
    retryable: isRetryable(error),
    message: error.message,
  });
  console.log(JSON.stringify(await work.catch(describe)));
}

await respond(connect());
for await (const line of createInterface({ input: process.stdin })) await respond(serve(JSON.parse(line)));
