// Rows as files: CSV, JSON, SQL, Markdown. Pure.
//
// "CSV for programs" and JSON are read back by lib/csv.js, SQL by SQLite, with every value and type unchanged. Where a
// format has to change something, its writer reports that.
import { Bytes, fromLiteral, isNumber, RawText, toLiteral } from "./json64.js";
import { literal, name } from "./sql.js";
import { plain } from "./value.js";

/** @typedef {import("./json64.js").Value} Value */
/**
 * @typedef {object} Sheet
 * @property {string[]} columns
 * @property {boolean[]} [generated]  by column: INSERT can't set these
 * @property {string} table  for INSERT
 *
 * @typedef {(what: string) => void} Report  is called for each change that a format makes
 * @typedef {{head: string, row: (row: Value[]) => string, tail: string}} Writer
 * @typedef {{label: string, ending: string, about: string, writer: (sheet: Sheet, report: Report) => Writer}} Kind
 * @typedef {keyof typeof kFormats} Format
 */

/** @type {{"csv-raw": Kind, json: Kind, sql: Kind, csv: Kind, markdown: Kind}} */
export const kFormats = {
  "csv-raw": {
    label: "CSV for programs",
    ending: "csv",
    about: "Import and the shell’s “.import --exact” restore every value. NULL is an empty cell and a BLOB is x'00ff'.",
    writer: (sheet) => csv(sheet, "", (value) => value),
  },
  json: {
    label: "JSON",
    ending: "json",
    about: "Import restores every value. BLOBs are base64 objects.",
    writer: json,
  },
  sql: {
    label: "SQL (INSERT)",
    ending: "sql",
    about: "SQLite restores every value into an existing table.",
    writer: sql,
  },
  csv: {
    label: "CSV for spreadsheets",
    ending: "csv",
    about: "Text that looks like a formula gets an apostrophe. Spreadsheets round long numbers and drop leading zeros.",
    // Without a byte order mark Excel does not read UTF-8.
    writer: (sheet, report) => csv(sheet, "\uFEFF", (value) => forSpreadsheet(readable(value, report), report)),
  },
  markdown: { label: "Markdown", ending: "md", about: "For reading only: it has no types.", writer: markdown },
};

/**
 * The file, and what the format changed in it as a sentence, or null.
 * @param {Format} format @param {Sheet} sheet @param {AsyncIterable<Value[][]> | Iterable<Value[][]>} pages
 * @param {(rows: number) => void} [onprogress]
 */
export async function write(format, sheet, pages, onprogress) {
  const changes = new Changes();
  const { head, row, tail } = kFormats[format].writer(sheet, changes.report);
  const parts = [new Blob([head])]; // Blobs may be kept on disk, strings can't
  let rows = 0;
  for await (const page of pages) {
    parts.push(new Blob([page.map(row).join("")]));
    rows += page.length;
    onprogress?.(rows);
    await new Promise((resolve) => setTimeout(resolve)); // the page stays responsive
  }
  return { blob: new Blob([...parts, tail]), changes: changes.sentence() };
}

/** Counts what was changed. */
export class Changes {
  /** @type {Map<string, number>} */
  #counts = new Map();
  /** @type {Report} */
  report = (what) => {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + 1);
  };
  sentence() {
    return [...this.#counts].map(([what, count]) => `${what}: ${count.toLocaleString("en")}.`).join(" ") || null;
  }
}

/**
 * An apostrophe keeps a spreadsheet from computing text that begins with = + - or @. Spreadsheets may also start a new
 * cell at a semicolon, a tab or a line break, whatever the quotes say.
 * @param {Value} value @param {Report} report
 */
export function forSpreadsheet(value, report) {
  if (typeof value !== "string") return value;
  const guarded = value.replace(/(?:^|[;\t\r\n])[ "]*(?=[=+\-@＝＋－＠])/g, "$&'");
  if (guarded !== value) report("Values that got an apostrophe, so that spreadsheets do not run them as formulas");
  return guarded;
}

/** @param {Value} value @param {Report} report */
function readable(value, report) {
  if (!(value instanceof RawText)) return value;
  report("Values in which U+FFFD replaces bytes that are not UTF-8");
  return String(value);
}

/**
 * RFC 4180. Text is quoted wherever it could be taken for NULL, a number or a BLOB, or has another common separator.
 * @param {Sheet} sheet @param {string} mark @param {(value: Value) => Value} adapt @returns {Writer}
 */
function csv({ columns }, mark, adapt) {
  const cell = (/** @type {Value} */ original) => {
    const value = adapt(original);
    if (typeof value !== "string") return value === null ? "" : toLiteral(value);
    const quoted =
      /^$|^NULL$|^[\s[{]|^sep=|[",;|\t\r\n\0]|\s$/.test(value) || isNumber(value) || fromLiteral(value) !== null;
    return quoted ? `"${value.replaceAll('"', '""')}"` : value;
  };
  const row = (/** @type {Value[]} */ values) => `${values.map(cell).join(",")}\r\n`;
  return { head: mark + row(columns), row, tail: "" };
}

/** An array of objects. BLOBs have the form that Datasette writes. @param {Sheet} sheet @param {Report} report @returns {Writer} */
function json({ columns }, report) {
  const names = distinct(columns, report).map((one) => JSON.stringify(one));
  const cell = (/** @type {Value} */ value) => {
    if (value === null || typeof value === "string") return JSON.stringify(value);
    if (value instanceof Bytes) return JSON.stringify({ $base64: true, encoded: value.base64 });
    if (value instanceof RawText) return JSON.stringify({ $base64: true, encoded: value.bytes.base64, text: true });
    return toLiteral(value);
  };
  let rows = 0;
  const row = (/** @type {Value[]} */ values) =>
    `${rows++ ? "," : ""}\n{${values.map((value, i) => `${names[i]}:${cell(value)}`).join(",")}}`;
  return { head: "[", row, tail: "\n]\n" };
}

/** @param {Sheet} sheet @param {Report} report @returns {Writer} */
function sql({ columns, generated, table }, report) {
  const stored = (/** @type {unknown} */ _, /** @type {number} */ i) => !generated?.[i];
  const begin = `INSERT INTO ${name(table)}(${distinct(columns, report).filter(stored).map(name).join(", ")}) VALUES(`;
  const row = (/** @type {Value[]} */ values) => `${begin}${values.filter(stored).map(literal).join(", ")});\n`;
  return { head: "BEGIN;\nPRAGMA defer_foreign_keys = ON;\n", row, tail: "COMMIT;\n" };
}

/** @param {Sheet} sheet @param {Report} report @returns {Writer} */
function markdown({ columns }, report) {
  const cell = (/** @type {Value} */ value) =>
    value === null
      ? "*NULL*"
      : plain(readable(value, report))
          .replace(/[\\`*_[\]<>|~&]/g, "\\$&")
          .replace(/\r?\n|\r/g, "<br>");
  const row = (/** @type {Value[]} */ values) => `| ${values.map(cell).join(" | ")} |\n`;
  return { head: `${row(columns)}|${" --- |".repeat(columns.length)}\n`, row, tail: "" };
}

/** a, a → a, a:1, as SQLite does it. @param {string[]} columns @param {Report} report */
function distinct(columns, report) {
  /** @type {Set<string>} */
  const used = new Set();
  return columns.map((column) => {
    let own = column;
    for (let i = 1; used.has(own); ++i) own = `${column}:${i}`;
    if (own !== column) report("Columns that were renamed because their name occurs twice");
    used.add(own);
    return own;
  });
}
