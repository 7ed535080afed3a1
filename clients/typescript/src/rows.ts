// Decodes the rows of a result.

import type { IntMode, Row, Value } from "./api";
import type { JsonReader } from "./json";

// The kinds of values, as bits. NULL is none of them.
const INTEGER = 1;
const LARGE_INTEGER = 2; // a number cannot hold it
const REAL = 4;
const TEXT = 8;
const BLOB = 16;
const STORAGE_CLASSES = new Map(Object.entries({ INTEGER, REAL, TEXT, BLOB }));

interface Column {
  name: string | undefined; // of its property
  kinds: number; // of its values so far
  beginsWithBigint: boolean;
}

/** Gives rows the shape that they have in @libsql/client: plain objects in which only the names are enumerable. */
export class RowReader {
  readonly #columns: Column[];
  readonly #descriptor: { value: Value } = { value: null };

  constructor(
    names: string[],
    private readonly intMode: IntMode,
    private readonly hasPositions: boolean,
  ) {
    // As in @libsql/client, a position or "length" hides a column of that name, and so does an earlier column.
    this.#columns = names.map((name, i) => ({
      name: (hasPositions && Object.hasOwn(names, name)) || names.indexOf(name) < i ? undefined : name,
      kinds: 0,
      beginsWithBigint: false,
    }));
  }

  read(json: JsonReader): Row {
    const row = {} as Row;
    let length = 0;
    for (let more = json.enterArray(); more; more = json.nextElement()) {
      const column = this.#columns[length];
      if (!column) throw new SyntaxError("the response has a row with too many values");
      const value = this.#decode(json, column);
      if (this.hasPositions) this.#hide(row, length, value);
      length++;
      if (column.name === "__proto__") Object.defineProperty(row, column.name, { value, enumerable: true });
      else if (column.name !== undefined) row[column.name] = value;
    }
    if (this.hasPositions) this.#hide(row, "length", length);
    return row;
  }

  /**
   * Call it after the last row. The server gives an expression the type of its first value. Prisma would convert the
   * others, and 2.5 would be 2. It does the same if it does not know the type, such as DECIMAL(65,30), and the first
   * value is a bigint.
   */
  columnTypes(reportedTypes: string[] | undefined): string[] {
    return this.#columns.map(({ kinds, beginsWithBigint }, i) => {
      const reported = reportedTypes?.[i]?.toUpperCase() ?? "";
      if (beginsWithBigint && kinds & REAL && !/DATE|TIME|JSON/.test(reported)) return "DECIMAL";
      return kinds & ~(STORAGE_CLASSES.get(reported) ?? kinds) ? "" : reported;
    });
  }

  #hide(row: Row, key: number | string, value: Value): void {
    this.#descriptor.value = value;
    Object.defineProperty(row, key, this.#descriptor);
  }

  #decode(json: JsonReader, column: Column): Value {
    const cell = json.cell() as null | string | number | bigint | { blob: string };
    if (cell === null) return null;
    if (typeof cell === "object") {
      column.kinds |= BLOB;
      return new Uint8Array(Buffer.from(cell.blob, "base64")).buffer;
    }
    if (typeof cell === "string" || !json.wasInteger) {
      column.kinds |= typeof cell === "string" ? TEXT : REAL;
      return cell;
    }
    const value = convertInteger(cell, this.intMode);
    if (column.kinds === 0) column.beginsWithBigint = typeof value === "bigint";
    column.kinds |= typeof cell === "bigint" ? LARGE_INTEGER : INTEGER;
    return value;
  }
}

function convertInteger(integer: number | bigint, intMode: IntMode): Value {
  if (intMode === "bigint") return BigInt(integer);
  if (intMode === "string") return String(integer);
  if (typeof integer === "number" || intMode === "auto") return integer;
  throw new RangeError(`the statement ran, but a number cannot hold its result ${integer}; set intMode to "auto"`);
}
