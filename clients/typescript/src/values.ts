// Binds arguments. They are stored as @libsql/client stores them, so that an application gets the same results.

import { isAnyArrayBuffer, isDate } from "node:util/types";
import type { BatchStatement, InArgs } from "./api";
import { misuse } from "./errors";
import { parseScript, type Statement } from "./statement";

export interface Bound extends Omit<Statement, "sqlAsJson" | "parameters"> {
  json: string; // an element of a request
  signal: AbortSignal | undefined;
}

/** Returns at most one statement. */
export function bind(input: BatchStatement, args?: InArgs): Bound[] {
  const statements = bindScript(input, args);
  if (statements.length > 1) throw misuse("the SQL has several statements; use executeMultiple() or batch()");
  return statements;
}

export function bindScript(input: BatchStatement, separateArgs?: InArgs): Bound[] {
  if (Array.isArray(input)) return bindScript(...input);
  if (typeof input === "string") return bindText(input, separateArgs ?? []);
  if (input.args && separateArgs) throw misuse("the arguments were passed twice");
  return bindText(input.sql, input.args ?? separateArgs ?? [], input.signal);
}

function bindText(text: string, args: InArgs, signal?: AbortSignal): Bound[] {
  const bound: Bound[] = [];
  for (const statement of parseScript(text)) {
    const values = byPosition(statement.parameters, args);
    let json = `[${statement.sqlAsJson}`;
    for (let i = 0; i < values.length; i++) json += `,${encode(values[i], i)}`;
    // Spreading the statement would take longer than all the rest.
    const { sql, verb, savepoint, onlyReads, changesRows, controlsTransaction, isPlain, isConcurrent } = statement;
    json += "]";
    bound.push({
      sql,
      verb,
      savepoint,
      onlyReads,
      changesRows,
      controlsTransaction,
      isPlain,
      isConcurrent,
      foreignKeys: statement.foreignKeys,
      setsEdition: statement.setsEdition,
      json,
      signal,
    });
  }
  return bound;
}

function byPosition(parameters: string[], args: InArgs): unknown[] {
  if (Array.isArray(args)) {
    if (args.length === parameters.length) return args;
    throw misuse(`the statement has ${parameters.length} parameters, but there are ${args.length} arguments`);
  }
  return parameters.map((name) => {
    if (!name) return null;
    const key = [name, name.slice(1)].find((key) => Object.hasOwn(args, key));
    if (key === undefined) throw misuse(`there is no argument for the parameter ${name}`);
    return args[key];
  });
}

function encode(value: unknown, index: number): string {
  switch (typeof value) {
    case "boolean":
      return value ? "1" : "0";
    case "bigint":
      if (BigInt.asIntN(64, value) !== value)
        throw new RangeError(`argument ${index + 1} does not fit a 64-bit integer`);
      return String(value);
    case "number":
      if (Number.isNaN(value))
        throw new RangeError(`argument ${index + 1} is NaN or an invalid date, which SQLite cannot store`);
      if (!Number.isFinite(value)) return `["real","${value}"]`;
      if (Object.is(value, -0)) return "-0.0";
      return Number.isSafeInteger(value) ? `${value}.0` : value.toExponential();
    case "string":
      if (/\p{Surrogate}/u.test(value)) throw new RangeError(`argument ${index + 1} has half of a surrogate pair`);
      return JSON.stringify(value.includes("'") ? ["text", value] : value); // the server would take x'41' for a BLOB
  }
  if (value === null) return "null";
  if (isDate(value)) return encode(value.getTime(), index);
  if (isAnyArrayBuffer(value)) return encode(new Uint8Array(value), index);
  if (ArrayBuffer.isView(value)) {
    return `["blob","${Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64")}"]`;
  }
  throw new TypeError(
    `argument ${index + 1} has the type ${typeof value}; pass null, a string, a number, a Date or bytes`,
  );
}
