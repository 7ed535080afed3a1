// Reads answers of /db/query, /db/request and /db/session (with `exact`) while they come, however long they are.
//
// A million rows as arrays of JavaScript need seconds and a gigabyte. So rows stay the pieces of JSON that they came as,
// and are parsed when they are shown, sorted or saved.
import { parse } from "./json64.js";

/** @typedef {import("./json64.js").Value} Value */

/** The rows of one result. */
export class Rows {
  /** @type {string[]} */
  #texts = [];
  get length() {
    return this.#texts.length;
  }
  /** @param {number} index @returns {Value[]} */
  at(index) {
    return parse(this.#texts[index] ?? "[]");
  }
  /** @param {string} text  a row as JSON */
  push(text) {
    this.#texts.push(text);
  }
  /** Whether a text has U+FFFD, with which the API replaces bytes that are not UTF-8. */
  hasReplacementCharacter() {
    return this.#texts.some((text) => text.includes("\\ufffd") || text.includes("\ufffd"));
  }
  /** The rows in chunks of a few megabytes, which the browser may keep on disk. */
  *blobs() {
    for (let begin = 0, end = 0; begin < this.length; begin = end) {
      for (let size = 0; end < this.length && size < 2_000_000; ++end) size += this.#texts[end].length;
      yield new Blob([this.#texts.slice(begin, end).join("\n")]);
    }
  }
  /** @param {Blob} blob  one of `blobs` */
  static async of(blob) {
    const rows = new Rows();
    rows.#texts = (await blob.text()).split("\n");
    return rows;
  }
  *[Symbol.iterator]() {
    for (const text of this.#texts) yield/** @type {Value[]} */ (parse(text));
  }
}

/**
 * @typedef {object} SqlResult
 * @property {string[]} [columns]
 * @property {string[]} [types]
 * @property {Rows} rows
 * @property {boolean} [more]  there are more rows than were asked for
 * @property {string} [error]
 * @property {string} [code]  of the error, where the server states one
 * @property {number} [time]  seconds
 * @property {number | bigint} [last_insert_id]
 * @property {number} [rows_affected]
 *
 * @typedef {object} Answer
 * @property {SqlResult[]} results
 * @property {string} [error]  of the whole request
 * @property {number} [time]
 * @property {number} [raft_index]
 * @property {{text: number, offset: number, length: number, code?: string, effect?: string}[]} [statements]
 *   from here on: /db/session
 * @property {string} [session]
 * @property {"none" | "open" | "aborted"} [transaction]
 * @property {string} [reason]
 * @property {boolean} [rolled_back]
 */

const [kQuote, kBackslash, kComma] = [34, 92, 44];
const [kOpenList, kCloseList, kOpenObject, kCloseObject] = [91, 93, 123, 125];
// How deep one is in {"results":[{"values":[[1,2],…]}]}
const [kInResult, kInValues, kInRow] = [3, 4, 5];

export class AnswerReader {
  /** The answer without its rows. */
  #frame = "";
  #row = "";
  #depth = 0;
  #quoted = false;
  #escaped = false;
  #behindRow = false;
  /** @type {Rows[]} */
  #rows = [];
  /**
   * Called behind each piece that ends within the rows of a result: what is there of it.
   * @type {((result: SqlResult, number: number) => void) | null}
   */
  onrows = null;

  /** @param {string} text */
  add(text) {
    let depth = this.#depth;
    let quoted = this.#quoted;
    let begin = 0; // of what isn't stored yet
    let rows = 0;
    let i = this.#escaped && text ? 1 : 0;
    if (text) this.#escaped = false;
    for (; i < text.length; ++i) {
      const c = text.charCodeAt(i);
      if (quoted) {
        if (c === kBackslash) this.#escaped = ++i === text.length;
        else if (c === kQuote) quoted = false;
      } else if (c === kQuote) {
        quoted = true;
      } else if (c === kComma) {
        if (this.#behindRow && depth === kInValues) begin = i + 1;
      } else if (c === kOpenList || c === kOpenObject) {
        if (++depth === kInResult) this.#rows.push(new Rows());
        if (depth !== kInRow) continue;
        this.#frame += text.slice(begin, i);
        begin = i;
      } else if (c === kCloseList || c === kCloseObject) {
        if (--depth < kInValues) this.#behindRow = false;
        if (depth !== kInValues) continue;
        this.#rows.at(-1)?.push(this.#row + text.slice(begin, i + 1));
        this.#row = "";
        this.#behindRow = true;
        begin = i + 1;
        ++rows;
      }
    }
    if (depth >= kInRow) this.#row += text.slice(begin);
    else this.#frame += text.slice(begin);
    this.#depth = depth;
    this.#quoted = quoted;
    if (rows > 0 && depth >= kInValues && this.onrows) {
      const number = this.#rows.length - 1;
      // What is still open is closed for a look at it.
      this.onrows({ ...parse(`${this.#frame}]}]}`).results[number], rows: this.#rows[number] }, number);
    }
  }

  /** The whole answer; throws a SyntaxError if its end is missing. @returns {Answer} */
  end() {
    const answer = parse(this.#frame);
    if (!Array.isArray(answer?.results)) throw new SyntaxError("the response has no results");
    answer.results = answer.results.map((/** @type {any} */ result, /** @type {number} */ number) => {
      const { values: _, time, ...rest } = result;
      return { ...rest, ...(time && { time: Number(time.value ?? time) }), rows: this.#rows[number] ?? new Rows() };
    });
    if (answer.time) answer.time = Number(answer.time.value ?? answer.time);
    return answer;
  }
}
