// The console's export, import and script runner without a browser, for headless_test.py.
//
// usage: node headless.js CONSOLE_URL < JOBS    prints a JSON array with the outcome of each job
//   {"export": TABLE, "format": FORMAT, "file": PATH, "query"?: "sort=a", "pageBytes"?: N, "between"?: SQL, "fail"?: HOW}
//   {"import": TABLE, "file": PATH}
//   {"follow": TABLE, "column": NAME}    how many rows the filter “is” finds for each value, as a foreign key link does
//   {"script": SQL, "tab": NAME, "parameters"?: {NAME: VALUE}, "transaction"?: true, "old"?: true, "lose"?: true}
//     `old`: /db/session responds with 501; `lose`: the response does not arrive
// `between` is executed after each request of the export. `fail` replaces the response to its third page.
import { readFileSync, writeFileSync } from "node:fs";
import { loadSession } from "../../src/admin/console/web/lib/api.js";
import { filterFor, readAddress } from "../../src/admin/console/web/lib/browse.js";
import { decode, readSheet } from "../../src/admin/console/web/lib/csv.js";
import { write } from "../../src/admin/console/web/lib/export.js";
import { insertRows, matchColumns, warningsFor } from "../../src/admin/console/web/lib/insert.js";
import { scan } from "../../src/admin/console/web/lib/scan.js";
import { loadSchema } from "../../src/admin/console/web/lib/schema.js";
import { Session } from "../../src/admin/console/web/lib/session.js";

const kFailures = {
  lost: () => new Response("the transaction was open for too long", { status: 409 }),
  large: () => new Response('{"results":[{"error":"too much","code":"RESPONSE_TOO_LARGE"}]}'),
  cut: () => new Response('{"results":[{"columns":["a"],"types":[""],"values":[[1],'),
};

globalThis.document = { baseURI: process.argv[2] };
const realFetch = globalThis.fetch;
await loadSession();
const tables = new Map((await loadSchema()).map((table) => [table.name, table]));

async function exportTable(job) {
  const table = tables.get(job.export);
  let pages = 0;
  globalThis.fetch = async (url, request) => {
    if (request.body.includes("LIMIT") && ++pages === 3 && job.fail) return kFailures[job.fail]();
    const response = await realFetch(url, request);
    if (job.between) await realFetch(new URL("../db/execute", document.baseURI), { method: "POST", body: job.between });
    return response;
  };
  try {
    const rows = await scan(table, readAddress(new URLSearchParams(job.query), table), { pageBytes: job.pageBytes });
    const columns = table.columns.map((column) => column.name);
    const generated = table.columns.map((column) => column.generated !== "");
    const { blob, changes } = await write(job.format, { table: table.name, columns, generated }, rows.pages());
    writeFileSync(job.file, new Uint8Array(await blob.arrayBuffer()));
    return { rows: rows.length, changes, pages };
  } finally {
    globalThis.fetch = realFetch;
  }
}

async function importFile(job) {
  const table = tables.get(job.import);
  const sheet = readSheet(decode(readFileSync(job.file)).text);
  const targets = matchColumns(table, sheet);
  const warnings = [...sheet.warnings, ...warningsFor(table, sheet, targets)];
  return { rows: await insertRows(table, sheet, targets), warnings };
}

async function follow(job) {
  const table = tables.get(job.follow);
  const at = table.columns.findIndex((column) => column.name === job.column);
  const found = [];
  for await (const page of (await scan(table, { filters: [], sort: null })).pages()) {
    for (const row of page) found.push((await scan(table, readAddress(filterFor(job.column, row[at]), table))).length);
  }
  return found;
}

const tabs = new Map();

async function runScript(job) {
  const tab = tabs.get(job.tab) ?? new Session();
  tabs.set(job.tab, tab);
  globalThis.fetch = realFetch;
  if (tab.transaction === "open") await tab.check(); // as the page does every few seconds
  globalThis.fetch = async (url, request) => {
    if (job.old && url.pathname === "/db/session") return new Response("", { status: 501 });
    const response = await realFetch(url, request);
    return job.lose ? kFailures.cut() : response;
  };
  const done = await tab.run(job.script, { transaction: job.transaction, parameter: (name) => job.parameters[name] });
  const results = done.results.map(({ begin, end, rows, error }) => ({
    text: job.script.slice(begin, end),
    rows: [...rows],
    error,
  }));
  return { ...done, results, transaction: tab.transaction };
}

const outcomes = [];
for (const job of JSON.parse(readFileSync(0, "utf8"))) {
  const work = "export" in job ? exportTable : "import" in job ? importFile : "script" in job ? runScript : follow;
  outcomes.push(await work(job).catch((error) => ({ error: error.message })));
}
console.log(JSON.stringify(outcomes));
