// SQL on this node's API, with exact values (lib/json64.js), however long the answer.
import { AnswerReader } from "./answer.js";
import { ApiError, api, can, inPlainWords } from "./api.js";
import { kEffectHeader } from "./effect.js";
import { stringify } from "./json64.js";

/** @typedef {import("./json64.js").Value} Value */
/** @typedef {string | [string, ...(Value | Record<string, Value>)[]]} Statement  with its parameters */
/**
 * @typedef {object} RunOptions
 * @property {boolean} [reads]  surely changes nothing: needs the permission `query` only
 * @property {string} [level]
 * @property {string} [freshness]  as `1s`
 * @property {boolean} [transaction]
 * @property {string} [tx]  `readonly`, or the ticket of a transaction that is open
 * @property {string} [base]  URL of the API; by default the node that served the page
 * @property {number} [maxRows]  of each result; 0: all
 * @property {string} [timeLimit]  for the statements together, as `30s`
 * @property {AbortSignal} [signal]
 * @property {boolean} [keepalive]  the request outlives the page
 * @property {import("./answer.js").AnswerReader["onrows"]} [onrows]
 * @property {(bytes: number) => void} [onprogress]
 *
 * @typedef {import("./answer.js").Answer & {took: number, ticket: string | null}} Done  `took`: seconds until the end of
 *   the answer; `ticket`: of the transaction that is open behind it
 */

/**
 * Runs statements, each with a result of its own. Throws for what concerns the whole request; errors of statements are in
 * their results.
 * @param {Statement[]} statements
 * @param {RunOptions} [options]
 * @returns {Promise<Done>}
 */
export function run(statements, options = {}) {
  const path = options.reads || !can("execute") || !can("query") ? "query" : "request";
  return post(`${options.base ?? "../"}db/${path}?${queryOf(options)}`, statements, options);
}

/** @param {RunOptions} options */
export function queryOf({ level, freshness, transaction, tx, maxRows, timeLimit }) {
  const query = new URLSearchParams({ exact: "", timings: "" });
  if (maxRows) query.set("max_rows", String(maxRows));
  if (level) query.set("level", level);
  if (freshness && (level === "none" || level === "auto")) query.set("freshness", freshness);
  if (transaction) query.set("transaction", "");
  if (tx) query.set("tx", tx);
  if (timeLimit) query.set("db_timeout", timeLimit);
  return query;
}

/**
 * Sends statements and reads the response while it arrives.
 * @param {string} url @param {Statement[]} statements @param {RunOptions} options
 * @returns {Promise<Done>}
 */
export async function post(url, statements, { signal, keepalive, onrows, onprogress }) {
  const begun = performance.now();
  const answer = await api.request(url, {
    method: "POST",
    body: stringify(statements),
    headers: { "Content-Type": "application/json" },
    timeout: 0,
    keepalive,
    ...(signal && { signal }),
  });
  const reader = new AnswerReader();
  reader.onrows = onrows ?? null;
  const pieces = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
  let size = 0;
  const read = () =>
    pieces?.read().catch((error) => {
      throw signal?.aborted ? error : cutOff();
    });
  for (let piece = await read(); piece && !piece.done; piece = await read()) {
    size += piece.value.length;
    reader.add(piece.value);
    onprogress?.(size);
  }
  const done = finish(reader);
  if (done.error) throw new ApiError(inPlainWords(done.error), 200, { effect: answer.headers.get(kEffectHeader) });
  return { ...done, took: (performance.now() - begun) / 1000, ticket: answer.headers.get("X-Rqlite-Transaction") };
}

// Statistics drop comments, so an unused common table expression marks a query.
const kOwn = "WITH rqlite_console AS (SELECT NULL) ";

/** Marks a SELECT that the console runs for itself, so that the Activity page can hide it. @param {string} sql */
export const own = (sql) => kOwn + sql;

/** @param {string} sql */
export const isOwn = (sql) => sql.startsWith(kOwn);

/** The rows of a SELECT of the console's own; its error is thrown. @param {string} sql @param {RunOptions} [options] */
export async function rowsOf(sql, options) {
  const [result] = (await run([own(sql)], { reads: true, ...options })).results;
  if (result?.error) throw new ApiError(result.error, 200);
  return result ?? { rows: /** @type {Value[][]} */ ([]) };
}

/** @param {AnswerReader} reader */
function finish(reader) {
  try {
    return reader.end();
  } catch {
    throw cutOff();
  }
}

const cutOff = () => new ApiError("The response was truncated: the connection closed before the last row.", 0);
