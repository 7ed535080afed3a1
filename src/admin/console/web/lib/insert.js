// Inserts the rows of a file into a table: all of them or none. No DOM.
import { effectOfError, inWords } from "./api.js";
import { storedIn, warningFor } from "./column.js";
import { run } from "./db.js";
import { count, list, plural } from "./format.js";
import { literal, name } from "./sql.js";
import { plain } from "./value.js";

/** @typedef {import("./csv.js").Sheet} Sheet */
/** @typedef {import("./schema.js").Table} Table */
/** @typedef {(import("./schema.js").Column | undefined)[]} Targets  for each column of the file; undefined: left out */

const kRowsPerStatement = 500;
const kStatementChars = 1_000_000;

/** By name, the closest match first; by position if the file has no names. @param {Table} table @param {Sheet} sheet @returns {Targets} */
export function matchColumns(table, sheet) {
  if (!sheet.named) {
    const all = sheet.columns.length === table.columns.length;
    const columns = table.columns.filter((column) => all || !column.generated);
    return sheet.columns.map((_, i) => (columns[i]?.generated ? undefined : columns[i]));
  }
  /** @type {Targets} */
  const targets = sheet.columns.map(() => undefined);
  /** @type {((text: string) => string)[]} */
  const forms = [(text) => text, (text) => text.toLowerCase(), (text) => text.toLowerCase().replace(/[\s_-]+/g, "")];
  for (const form of forms) {
    sheet.columns.forEach((source, i) => {
      targets[i] ??= table.columns.find((column) => form(column.name) === form(source) && !targets.includes(column));
    });
  }
  return targets.map((column) => (column?.generated ? undefined : column));
}

/** Everything that will not be stored as the file has it. @param {Table} table @param {Sheet} sheet @param {Targets} targets */
export function warningsFor(table, sheet, targets) {
  const computed = (/** @type {string} */ source) => table.columns.some((one) => one.generated && one.name === source);
  const omitted = sheet.columns.filter((source, i) => !targets[i] && !computed(source)).map((source) => `“${source}”`);
  const warnings = omitted.length > 0 ? [`Not imported: ${list(omitted)}.`] : [];
  targets.forEach((column, i) => {
    if (!column) return;
    /** @type {Map<string, {rows: number, first: string}>} */
    const found = new Map();
    sheet.rows.forEach((row, number) => {
      const warning = warningFor(storedIn(row[i], column), column);
      if (warning === null) return;
      const entry = found.get(warning) ?? {
        rows: 0,
        first: `“${plain(row[i]).slice(0, 40)}” in row ${count(number + 1)}`,
      };
      ++entry.rows;
      found.set(warning, entry);
    });
    for (const [warning, { rows, first }] of found)
      warnings.push(`${column.name}: ${plural(rows, "value is", "values are")} ${warning}. The first is ${first}.`);
  });
  return warnings;
}

/**
 * @param {Table} table @param {Sheet} sheet @param {Targets} targets @param {AbortSignal} [signal]
 * @returns {Promise<number>} the rows inserted: ON CONFLICT IGNORE and triggers can skip some
 */
export async function insertRows(table, sheet, targets, signal) {
  const chosen = targets.flatMap((column, i) => (column ? [{ column, i }] : []));
  if (chosen.length === 0) throw new Error("Map at least one column of the file to a column of the table.");
  if (new Set(chosen.map((one) => one.column)).size < chosen.length)
    throw new Error("Two columns of the file are mapped to the same column of the table.");
  if (sheet.rows.length === 0) throw new Error("The file has no rows.");
  const begin = `INSERT INTO ${name(table.name)}(${chosen.map((one) => name(one.column.name)).join(", ")}) VALUES`;
  /** @type {{sql: string, first: number, last: number}[]} */
  const batches = [];
  sheet.rows.forEach((row, number) => {
    const values = `\n(${chosen.map(({ column, i }) => literal(storedIn(row[i], column))).join(", ")})`;
    const batch = batches.at(-1);
    if (batch && number - batch.first < kRowsPerStatement && batch.sql.length < kStatementChars) {
      batch.sql += `,${values}`;
      batch.last = number;
    } else batches.push({ sql: begin + values, first: number, last: number });
  });
  // A row may refer to a later row of the file.
  const statements = ["PRAGMA defer_foreign_keys = ON", ...batches.map((batch) => batch.sql)];
  const { results } = await run(statements, { transaction: true, signal }).catch((error) => {
    throw effectOfError(error) === "none" ? new Error(`Nothing was imported: ${inWords(error)}`) : error;
  });
  const failed = results.findIndex((result) => result.error !== undefined);
  if (failed < 0) return results.slice(1).reduce((sum, result) => sum + (result.rows_affected ?? 0), 0);
  const { first, last } = batches[Math.max(failed - 1, 0)];
  // SQLite's message names no column. An INSERT causes it only with a rowid that is not an integer.
  const { error } = results[failed];
  const key =
    error === "datatype mismatch" && chosen.find(({ column }) => column.key && /^integer$/i.test(column.type));
  const cause = key
    ? `: column “${key.column.name}” is an INTEGER PRIMARY KEY, which takes only integers and NULL`
    : "";
  throw new Error(`Nothing was imported. Rows ${count(first + 1)} to ${count(last + 1)}: ${error}${cause}`);
}
