// Reads the rows of a table or view exactly: one page for the grid, or all of them for an export. No DOM.
import { Rows } from "./answer.js";
import { ApiError } from "./api.js";
import { countOf, keyOf, pageOf, placeOf } from "./browse.js";
import { own, run } from "./db.js";
import { Bytes, RawText } from "./json64.js";

/** @typedef {import("./json64.js").Value} Value */
/** @typedef {import("./schema.js").Table} Table */
/** @typedef {import("./browse.js").Shown} Shown */
/** @typedef {import("./db.js").RunOptions} RunOptions */

const kPageBytes = 16_000_000; // what a node has to hold in memory for an export
const kPageRowsMax = 100_000;
const kResultBytes = 2 ** 30; // the server's limit for one result

/**
 * The API replaces bytes that are not UTF-8 with U+FFFD. A page with that character is read again with its text as bytes.
 * @param {Table} table @param {Shown} shown @param {import("./browse.js").Place | null} place
 * @param {number | null} limit @param {RunOptions} options
 * @returns {Promise<{rows: Rows, decode: (row: Value[]) => Value[]}>}
 */
export async function readPage(table, shown, place, limit, options) {
  const [rows] = await select([pageOf(table, shown, place, limit)], options);
  if (rows.hasReplacementCharacter()) {
    const swap = (/** @type {string} */ c) =>
      `CASE typeof(${c}) WHEN 'text' THEN CAST(${c} AS BLOB) WHEN 'blob' THEN hex(${c}) ELSE ${c} END`;
    const [swapped, probe] = await select([pageOf(table, shown, place, limit, swap), "SELECT hex('a')"], options);
    const isUtf8 = probe.at(0)[0] === "61"; // else the database stores UTF-16
    if (isUtf8) return { rows: swapped, decode: (row) => row.map(swapBack) };
  }
  return { rows, decode: (row) => row };
}

/** @param {Value} value @returns {Value} */
function swapBack(value) {
  if (value instanceof Bytes) return RawText.of(value);
  return typeof value === "string" ? Bytes.fromHex(value) : value;
}

/** @param {string[]} statements @param {RunOptions} options */
async function select(statements, options) {
  const { results } = await run(statements.map(own), { reads: true, ...options });
  const failed = results.find((result) => result.error !== undefined);
  if (failed) throw new ApiError(failed.error ?? "", 200, { code: failed.code });
  return results.map((result) => result.rows);
}

/**
 * @typedef {object} Scan
 * @property {number} length  rows
 * @property {() => AsyncGenerator<Value[][]>} pages  can be iterated once
 *
 * @typedef {object} ScanOptions
 * @property {AbortSignal} [signal]
 * @property {(bytes: number, part?: number) => void} [onprogress]  `part`: of 1, if the number of rows is known
 * @property {number} [pageBytes]
 */

/**
 * All rows that pass the filters, from one state of the database.
 *
 * A table is read in pages within a read-only transaction. Since that has a time limit, the pages are only stored (as
 * Blobs, which the browser may keep on disk) and are parsed afterwards. A view has no key to page by and is read with
 * one statement; so is a table whose transaction was lost, if one result can hold it.
 * @param {Table} table @param {Shown} shown @param {ScanOptions} [options] @returns {Promise<Scan>}
 */
export async function scan(table, shown, { signal, onprogress, pageBytes = kPageBytes } = {}) {
  const key = keyOf(table);
  /** @type {{blob: Blob, decode: (row: Value[]) => Value[]}[]} */
  let stored = [];
  let [length, bytes, total] = [0, 0, 0];
  /** @param {import("./browse.js").Place | null} place @param {number | null} limit @param {string} [tx] */
  const read = async (place, limit, tx) => {
    const progress = (/** @type {number} */ more) => onprogress?.(bytes + more, total ? length / total : undefined);
    const page = await readPage(table, shown, place, limit, { signal, tx, onprogress: progress });
    const before = bytes;
    for (const blob of page.rows.blobs()) {
      stored.push({ blob, decode: page.decode });
      bytes += blob.size;
    }
    length += page.rows.length;
    return { ...page, size: bytes - before };
  };

  const readInPages = async () => {
    const tx = (await run([], { reads: true, tx: "readonly", signal })).ticket ?? "";
    if (!tx) throw new ApiError("The node did not open a transaction.", 503);
    try {
      total = Number((await select([countOf(table, shown.filters)], { signal, tx }))[0].at(0)[0]);
      for (let place = null, limit = 16; length < total;) {
        try {
          const { rows, decode, size } = await read(place, limit, tx);
          if (rows.length < limit) break;
          place = { back: false, values: placeOf(table, shown, decode(rows.at(limit - 1))) };
          limit = Math.min(Math.ceil((limit * pageBytes) / size), limit * 16, kPageRowsMax);
        } catch (error) {
          if (!isTooLarge(error) || limit === 1) throw error;
          limit = Math.ceil(limit / 64);
        }
      }
      // A key may be unique under another collation than the one that its column sorts by.
      if (length !== total) throw new ApiError("the table's key does not define a unique row order", 409);
    } finally {
      await run(["ROLLBACK"], { reads: true, tx }).catch(() => {}); // else its time limit ends it
    }
  };

  const advice = "Export less at a time with a filter, or download the table as SQL on the Backup page.";
  let paged = false;
  try {
    if (key) await readInPages();
    paged = key !== null;
  } catch (error) {
    if (!(error instanceof ApiError && [409, 503].includes(error.status))) throw error;
    if (length > 0 && (bytes / length) * total > kResultBytes)
      throw new Error(`Nothing was saved: ${error.message}. Try again, or raise -tx-timeout. ${advice}`);
    [stored, length, bytes, total] = [[], 0, 0, 0];
  }
  if (!paged) {
    await read(null, null).catch((error) => {
      throw isTooLarge(error) ? new Error(`Nothing was saved: ${error.message}. ${advice}`) : error;
    });
  }
  return {
    length,
    async *pages() {
      for (let page = stored.shift(); page; page = stored.shift()) {
        const { decode } = page;
        yield Array.from(await Rows.of(page.blob), (row) => decode(row).slice(key?.length ?? 0));
        signal?.throwIfAborted();
      }
    },
  };
}

/** @param {unknown} error */
const isTooLarge = (error) => error instanceof ApiError && error.code === "RESPONSE_TOO_LARGE";
