// Runs the console's script runner for forms.py: a request on each line of stdin, its response on a line of stdout.
import { createInterface } from "node:readline";
import { stringify } from "../../src/admin/console/web/lib/json64.js";
import { Session } from "../../src/admin/console/web/lib/session.js";

const authorization = `Basic ${Buffer.from(process.argv[2]).toString("base64")}`;
const send = fetch;
globalThis.fetch = (url, options) => send(url, { ...options, headers: { ...options.headers, authorization } });

const tabs = new Map();

/** As the API writes it with `exact`. */
const exact = (value) => (value?.base64 === undefined ? stringify(value) : JSON.stringify({ blob: value.base64 }));

async function serve({ tab, close, url, script, transaction }) {
  if (!tabs.has(tab)) tabs.set(tab, new Session(url));
  const session = tabs.get(tab);
  if (close) {
    tabs.delete(tab);
    await session.close();
    return {};
  }
  const done = await session.run(script, { transaction });
  const results = done.results.map(({ columns, rows, rows_affected, last_insert_id, error, code }) => ({
    columns,
    values: [...(rows ?? [])].map((row) => row.map(exact)),
    rows_affected: Number(rows_affected ?? 0),
    last_insert_id: Number(last_insert_id ?? 0),
    error,
    code,
  }));
  return { results, transaction: session.transaction };
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await serve(JSON.parse(line)).catch((error) => ({ refused: String(error) }))));
}
