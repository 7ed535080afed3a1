// What stands in the database: tables, views, columns, keys, indexes, triggers.
import { affinityOf } from "./column.js";
import { own, run, rowsOf } from "./db.js";
import { literal } from "./sql.js";

/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} type  as declared; may be empty
 * @property {import("./column.js").Affinity} affinity
 * @property {boolean} notNull
 * @property {string | null} fallback  text of the default
 * @property {number} key  place in the primary key, from 1; 0: not in it
 * @property {"" | "virtual" | "stored"} generated
 *
 * @typedef {object} ForeignKey
 * @property {string[]} from
 * @property {string} table
 * @property {string[]} to  empty: the other table's primary key
 * @property {string} onDelete
 * @property {string} onUpdate
 *
 * @typedef {object} Index
 * @property {string} name
 * @property {boolean} unique
 * @property {boolean} partial
 * @property {string} origin  c: CREATE INDEX, u: UNIQUE, pk: PRIMARY KEY
 * @property {string[]} columns  expressions are "…"
 * @property {string | null} sql
 *
 * @typedef {object} Table
 * @property {string} name
 * @property {"table" | "view" | "virtual" | "shadow"} kind
 * @property {boolean} internal  SQLite's own, or a shadow table
 * @property {boolean} strict
 * @property {boolean} withoutRowid
 * @property {string} sql
 * @property {Column[]} columns
 * @property {ForeignKey[]} foreignKeys
 * @property {Index[]} indexes
 * @property {{name: string, sql: string}[]} triggers
 * @property {string} [error]  a view that doesn't work, a module that is missing
 */

const kRequest = [
  "SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY name COLLATE NOCASE",
  "SELECT name, type, wr, strict FROM pragma_table_list WHERE schema = 'main'",
  // Virtual tables (no root page) may need a module that is missing, and views a table: each is asked alone.
  "SELECT m.name, p.* FROM sqlite_schema m JOIN pragma_table_xinfo(m.name) p WHERE m.type = 'table' AND m.rootpage > 0",
  "SELECT m.name, f.* FROM sqlite_schema m JOIN pragma_foreign_key_list(m.name) f WHERE m.type = 'table' AND m.rootpage > 0 ORDER BY m.name, f.id, f.seq",
  "SELECT m.name, i.* FROM sqlite_schema m JOIN pragma_index_list(m.name) i WHERE m.type = 'table' AND m.rootpage > 0",
  "SELECT i.name, x.name FROM sqlite_schema m JOIN pragma_index_list(m.name) i JOIN pragma_index_xinfo(i.name) x WHERE m.type = 'table' AND m.rootpage > 0 AND x.key ORDER BY i.name, x.seqno",
];

/** @param {{signal?: AbortSignal}} [options] @returns {Promise<Table[]>} */
export async function loadSchema(options = {}) {
  const { results } = await run(kRequest.map(own), { reads: true, ...options });
  const failed = results.find((result) => result.error);
  if (failed) throw new Error(failed.error);
  const [objects, kinds, columns, keys, indexes, parts] = results.map(
    (result) => /** @type {any[][]} */ ([...result.rows]),
  );
  /** @type {Map<string, Table>} */
  const tables = new Map();
  const kindOf = new Map((kinds ?? []).map((row) => [row[0], row]));
  for (const [type, name, , sql] of objects ?? []) {
    if (type !== "table" && type !== "view") continue;
    const [, kind = type, wr = 0, strict = 0] = kindOf.get(name) ?? [];
    tables.set(name, {
      name,
      kind,
      internal: kind === "shadow" || /^sqlite_/i.test(name),
      strict: strict === 1,
      withoutRowid: wr === 1,
      sql: sql ?? "",
      columns: [],
      foreignKeys: [],
      indexes: [],
      triggers: [],
    });
  }
  for (const [table, ...column] of columns ?? []) addColumn(tables.get(table), column);
  addForeignKeys(tables, keys ?? []);
  const sqlOf = new Map((objects ?? []).map((row) => [`${row[0]} ${row[1]}`, row[3]]));
  for (const [table, , name, unique, origin, partial] of indexes ?? []) {
    const names = (parts ?? []).filter((part) => part[0] === name).map((part) => part[1] ?? "…");
    const sql = sqlOf.get(`index ${name}`) ?? null;
    tables
      .get(table)
      ?.indexes.push({ name, unique: unique === 1, partial: partial === 1, origin, columns: names, sql });
  }
  for (const [type, name, table, sql] of objects ?? []) {
    if (type === "trigger") tables.get(table)?.triggers.push({ name, sql });
  }
  await addOthers(
    [...tables.values()].filter((table) => table.kind === "view" || table.kind === "virtual"),
    options,
  );
  return [...tables.values()];
}

/** @param {Table[]} tables @param {{signal?: AbortSignal}} options */
async function addOthers(tables, options) {
  if (tables.length === 0) return;
  const asked = tables.map((table) => `SELECT * FROM pragma_table_xinfo(${literal(table.name)})`);
  const { results } = await run(asked.map(own), { reads: true, ...options });
  tables.forEach((table, i) => {
    const result = results[i];
    if (result?.error) table.error = result.error;
    for (const row of result?.rows ?? []) addColumn(table, row);
  });
}

/** Skips the hidden columns of virtual tables, as `SELECT *` does. @param {Table | undefined} table @param {any[]} row  of pragma_table_xinfo */
function addColumn(table, [, name, declared, notNull, fallback = null, key, hidden]) {
  if (!table || hidden === 1) return;
  const generated = hidden === 2 ? "virtual" : hidden === 3 ? "stored" : "";
  const type = declared ?? "";
  const affinity = affinityOf(type, table.strict);
  table.columns.push({ name, type, affinity, notNull: notNull === 1, fallback, key, generated });
}

/** @param {Map<string, Table>} tables @param {any[][]} rows */
function addForeignKeys(tables, rows) {
  for (const [name, , seq, table, from, to, onUpdate, onDelete] of rows) {
    const list = tables.get(name)?.foreignKeys;
    if (seq === 0) list?.push({ from: [], table, to: [], onDelete, onUpdate });
    const last = list?.at(-1);
    last?.from.push(from);
    if (to !== null) last?.to.push(to);
  }
}

/** Bytes that each table and index takes. Reads the whole file. @param {{signal?: AbortSignal}} [options] */
export async function loadSizes(options) {
  const { rows } = await rowsOf("SELECT name, sum(pgsize), sum(ncell) FROM dbstat GROUP BY name", options);
  return new Map([...rows].map((row) => [String(row[0]), Number(row[1])]));
}
