// Turns a result into the objects that the application gets.

import type { IntMode, ResultSet, Row, Value } from "./api";
import { JsonReader } from "./json";
import type { Result } from "./reply";
import type { Spool } from "./spool";
import type { Bound } from "./values";

type Stored = null | string | number | bigint | { blob: string };

export interface Outcome {
  statement: Bound;
  result: Result;
  body: Spool;
}

const STORAGE_CLASSES = new Map<string, (value: Stored) => boolean>([
  ["INTEGER", (value) => typeof value === "bigint" && Number.isSafeInteger(Number(value))],
  ["REAL", (value) => typeof value === "number"],
  ["TEXT", (value) => typeof value === "string"],
  ["BLOB", (value) => typeof value === "object"],
]);

/** There is no outcome if the SQL was empty. */
export function resultSetOf(outcome: Outcome | undefined, intMode: IntMode): ResultSet {
  const result = outcome?.result ?? {};
  const stored = [...storedRows(outcome)];
  const columns = result.columns ?? [];
  const rowsAffected = outcome?.statement.changesRows ? Number(result.rows_affected ?? 0) : 0;
  const hasInserted = rowsAffected > 0 && ["INSERT", "REPLACE"].includes(outcome?.statement.verb ?? "");
  const fields = {
    columns,
    columnTypes: columns.map((_, i) => columnType(result.types?.[i]?.toUpperCase() ?? "", stored, i, intMode)),
    rows: stored.map(rowMaker(columns, intMode)),
    rowsAffected,
    get lastInsertRowid() {
      if (!hasInserted || (result.isConcurrent && !result.last_insert_id)) return undefined;
      result.insertIdWasRead = true;
      return result.last_insert_id ?? 0n;
    },
  };
  return Object.defineProperty(fields, "toJSON", { value: toJSON }) as ResultSet;
}

export function* rowsOf(outcome: Outcome | undefined, intMode: IntMode): Generator<Row> {
  const makeRow = rowMaker(outcome?.result.columns ?? [], intMode);
  for (const values of storedRows(outcome)) yield makeRow(values);
}

function storedRows(outcome: Outcome | undefined): Iterable<Stored[]> {
  const span = outcome?.result.values;
  return span ? (new JsonReader(outcome.body, span.begin).elements() as Iterable<Stored[]>) : [];
}

/**
 * The server gives an expression the type of its first value. Prisma would convert the others, and 2.5 would be 2.
 * It does the same if it does not know the type, such as DECIMAL(65,30), and the first value is a bigint.
 */
function columnType(reported: string, rows: Stored[][], column: number, intMode: IntMode): string {
  const values = rows.map((row) => row[column] ?? null).filter((value) => value !== null);
  const beginsWithBigint = typeof values[0] === "bigint" && typeof decode(values[0], intMode) === "bigint";
  const isNumeric = beginsWithBigint && !/DATE|TIME|JSON/.test(reported);
  if (isNumeric && values.some((value) => typeof value === "number")) return "DECIMAL";
  const fits = STORAGE_CLASSES.get(reported);
  return !fits || values.every(fits) ? reported : "";
}

/** As in @libsql/client, a position or "length" hides a column of that name, and so does an earlier column. */
function rowMaker(columns: string[], intMode: IntMode): (values: Stored[]) => Row {
  const taken = new Set(["length", ...Object.keys(columns)]);
  const names = columns.map((name, i) => (taken.has(name) || columns.indexOf(name) < i ? undefined : name));
  return (values) => {
    const row = Object.defineProperty({}, "length", { value: values.length }) as Row;
    values.forEach((stored, i) => {
      const value = decode(stored, intMode);
      const name = names[i];
      Object.defineProperty(row, i, { value });
      if (name === "__proto__") Object.defineProperty(row, name, { value, enumerable: true });
      else if (name !== undefined) row[name] = value;
    });
    return row;
  };
}

function decode(value: Stored, intMode: IntMode): Value {
  if (typeof value === "object") return value && new Uint8Array(Buffer.from(value.blob, "base64")).buffer;
  if (typeof value !== "bigint" || intMode === "bigint") return value;
  if (intMode === "string") return String(value);
  if (Number.isSafeInteger(Number(value))) return Number(value);
  if (intMode === "auto") return value;
  throw new RangeError(`the statement ran, but a number cannot hold its result ${value}; set intMode to "auto"`);
}

function toJSON(this: ResultSet): unknown {
  const rows = this.rows.map((row) => Array.from(row, jsonValue));
  return { ...this, rows, lastInsertRowid: jsonValue(this.lastInsertRowid ?? null) };
}

function jsonValue(value: Value): unknown {
  if (value instanceof ArrayBuffer) return Buffer.from(value).toString("base64");
  return typeof value === "bigint" ? String(value) : value;
}
