// Turns a result into the objects that the application gets.

import type { IntMode, ResultSet, Row, Value } from "./api";
import { JsonReader } from "./json";
import type { Result } from "./reply";
import { RowReader } from "./rows";
import type { Spool } from "./spool";
import type { Bound } from "./values";

export interface Outcome {
  statement: Bound;
  result: Result;
  body: Spool;
}

const TO_JSON = { value: toJSON };
const TO_JSON_BY_NAME = { value: toJSONByName };

/** There is no outcome if the SQL was empty. */
export function resultSetOf(outcome: Outcome | undefined, intMode: IntMode, hasPositions = true): ResultSet {
  const result = outcome?.result ?? {};
  const columns = result.columns ?? [];
  const reader = new RowReader(columns, intMode, hasPositions);
  const rows: Row[] = [];
  const json = jsonOfRows(outcome);
  if (json) for (let more = json.enterArray(); more; more = json.nextElement()) rows.push(reader.read(json));
  const rowsAffected = outcome?.statement.changesRows ? Number(result.rows_affected ?? 0) : 0;
  const fields = { columns, columnTypes: reader.columnTypes(result.types), rows, rowsAffected };
  const verb = outcome?.statement.verb;
  if (rowsAffected > 0 && (verb === "INSERT" || verb === "REPLACE")) {
    Object.defineProperty(fields, "lastInsertRowid", {
      get: () => readInsertId(result),
      enumerable: true,
      configurable: true,
    });
  } else {
    (fields as { lastInsertRowid?: undefined }).lastInsertRowid = undefined;
  }
  return Object.defineProperty(fields, "toJSON", hasPositions ? TO_JSON : TO_JSON_BY_NAME) as ResultSet;
}

export function rowsOf(outcome: Outcome | undefined, intMode: IntMode, hasPositions = true): Iterable<Row> {
  const reader = new RowReader(outcome?.result.columns ?? [], intMode, hasPositions);
  const json = jsonOfRows(outcome);
  return json?.elements(() => reader.read(json)) ?? [];
}

function jsonOfRows(outcome: Outcome | undefined): JsonReader | undefined {
  const span = outcome?.result.values;
  return span && new JsonReader(outcome.body, span.begin);
}

function readInsertId(result: Result): bigint | undefined {
  if (result.isConcurrent && !result.last_insert_id) return undefined;
  result.insertIdWasRead = true;
  return result.last_insert_id ?? 0n;
}

function toJSON(this: ResultSet): unknown {
  const rows = this.rows.map((row) => Array.from(row, jsonValue));
  return { ...this, rows, lastInsertRowid: jsonValue(this.lastInsertRowid ?? null) };
}

function toJSONByName(this: ResultSet): unknown {
  const rows = this.rows.map((row) => this.columns.map((name) => row[name]) as unknown as Row);
  return toJSON.call({ ...this, rows });
}

function jsonValue(value: Value): unknown {
  if (value instanceof ArrayBuffer) return Buffer.from(value).toString("base64");
  return typeof value === "bigint" ? String(value) : value;
}
