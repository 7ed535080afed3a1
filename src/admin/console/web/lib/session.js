// One connection to the database, as a tab of the Query page has it: runs scripts through POST /db/session.
//
// The server splits the script and keeps settings, counters and the transaction; this side only returns its token. No
// DOM, so that tests can run it under Node.js.
import { ApiError, effectOfError, session as login } from "./api.js";
import { post, queryOf, run } from "./db.js";
import { effectOf } from "./effect.js";
import { firstWord, onlyReads, parameterSlots, parametersOf, reads, split } from "./sql.js";

/** @typedef {import("./json64.js").Value} Value */
/** @typedef {import("./db.js").Statement} Statement */
/**
 * @typedef {object} Part  of a script
 * @property {string} text
 * @property {number} begin  offset in the script
 * @property {number} end
 * @property {Statement} statement  the text with its parameters
 *
 * @typedef {import("./db.js").RunOptions & {parameter?: (name: string | number) => Value}} ScriptOptions
 *   `parameter`: the value of `:name`, or of the nth `?` of the script, from 1
 *
 * @typedef {object} Outcome
 * @property {(import("./answer.js").SqlResult & Part & {effect?: import("./effect.js").Effect})[]} results  one for
 *   each statement that ran; `effect`: of one that failed in a session
 * @property {boolean} rolledBack  an error rolled the transaction back
 * @property {boolean} skipped  statements after an error were not run
 * @property {boolean} stateless  it ran without a session, so no setting or transaction outlives the run
 * @property {number} took  seconds, with the network
 * @property {number} [time]  seconds, on the server
 */

export class Session {
  /** @type {"none" | "open" | "aborted"} */
  transaction = "none";
  /** Why the transaction was aborted. */
  reason = "";
  /** The last request may have committed the transaction: its response was lost, or its outcome is unknown. */
  uncertain = false;
  #token = "";
  #base;
  /** A token is valid for one request at a time. @type {Promise<unknown>} */
  #queue = Promise.resolve();

  /** @param {string} [base]  URL of the node's API, ending in a slash */
  constructor(base = "../") {
    this.#base = base;
  }

  /**
   * Stops at the first error, and then rolls the transaction back if this script began it. Errors of statements are in
   * their results; throws if the request as a whole fails.
   * @param {string} script @param {ScriptOptions} [options] @returns {Promise<Outcome>}
   */
  async run(script, options = {}) {
    const parts = bind(script, options.parameter);
    if (login.read_only) return this.#runStateless(script, parts, options);
    try {
      return await this.#run(script, parts, options);
    } catch (error) {
      if (!(error instanceof ApiError && [404, 501].includes(error.status) && error.effect === "none")) throw error;
      if (!this.#token) return this.#runStateless(script, parts, options);
      const why = "a node of the cluster runs an older version, which lacks this tab's settings and transaction";
      throw new ApiError(`Nothing was run: ${why}. Use a new tab.`, error.status);
    }
  }

  /** Runs a query of an earlier result again. @param {Statement} statement @param {ScriptOptions} options */
  async repeat(statement, options) {
    const done = this.#token
      ? this.#send([statement], queryOf(options), options)
      : run([statement], { ...options, reads: true, base: this.#base });
    return (await done).results[0];
  }

  /** Updates `transaction`, which the server aborts after a while. A committed one would look aborted too. */
  async check() {
    if (!this.uncertain) await this.#send([], new URLSearchParams(), {});
  }

  /** Rolls back the open transaction, if any. */
  async close() {
    if (this.transaction !== "none") await this.#send([], new URLSearchParams({ close: "" }), {});
  }

  /** Like `close`, for a page that is being unloaded: it cannot wait for an earlier request or for the response. */
  abandon() {
    if (this.transaction === "none") return;
    const query = new URLSearchParams({ close: "", session: this.#token });
    post(`${this.#base}db/session?${query}`, [], { keepalive: true }).catch(() => {}); // else its time limit ends it
  }

  /** @param {string} script @param {Part[]} parts @param {ScriptOptions} options @returns {Promise<Outcome>} */
  async #run(script, parts, options) {
    // Parameters belong to single statements. Without any, the server decides where statements end.
    const sent = parts.some((part) => part.statement !== part.text) ? parts : [whole(script, [])];
    const query = queryOf(options);
    query.set("on_error", "rollback");
    const statements = sent.map((part) => part.statement);
    const done = await this.#send(statements, query, options);
    const encoded = sent.map((part) => new TextEncoder().encode(part.text));
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
    const results = done.results.map((result, i) => {
      const { text: index = 0, offset = 0, length = 0, code, effect } = done.statements?.[i] ?? {};
      const failure = result.error !== undefined && { code, effect: effectOf({ code, effect }) };
      const part = sent[index];
      // The COMMIT that the option `transaction` adds has a result only if it fails.
      if (!part) return { ...result, ...failure, ...whole("COMMIT", []), begin: script.length, end: script.length };
      const begin = part.begin + decoder.decode(encoded[index].subarray(0, offset)).length;
      const text = decoder.decode(encoded[index].subarray(offset, offset + length));
      const statement = part.statement === part.text ? text : part.statement;
      return { ...result, ...failure, text, begin, end: begin + text.length, statement };
    });
    const last = results.at(-1);
    const skipped = last?.error !== undefined && split(script.slice(last.end)).length > 0;
    return { ...done, results, rolledBack: done.rolled_back === true, skipped, stateless: false };
  }

  /** @param {Statement[]} statements @param {URLSearchParams} query @param {ScriptOptions} options */
  #send(statements, query, options) {
    const done = this.#queue.then(async () => {
      if (this.#token) query.set("session", this.#token);
      const response = await post(`${this.#base}db/session?${query}`, statements, options).catch((error) => {
        const writes = statements.some((one) => !onlyReads(typeof one === "string" ? one : one[0]));
        this.uncertain ||= writes && effectOfError(error) !== "none" && this.transaction !== "none";
        throw error;
      });
      this.uncertain = response.transaction !== "none" && effectOf(response.statements?.at(-1) ?? {}) === "unknown";
      this.#token = response.session ?? this.#token;
      this.transaction = response.transaction ?? this.transaction;
      this.reason = response.reason ?? "";
      return response;
    });
    this.#queue = done.catch(() => {}); // the caller gets the error
    return done;
  }

  /**
   * For a rolling upgrade and for -console-read-only. /db/request continues after a failed element, but within one SQL
   * string it stops at the first error and rolls back. So only a script of queries is sent as several elements.
   * @param {string} script @param {Part[]} parts @param {ScriptOptions} options @returns {Promise<Outcome>}
   */
  async #runStateless(script, parts, options) {
    const sent = parts.every((part) => reads(part.text)) ? parts : [whole(script, parts)];
    const statements = sent.map((part) => part.statement);
    // A PRAGMA that is the only statement of its request would change the setting for every client.
    if (parts.length === 1 && firstWord(parts[0].text) === "PRAGMA") statements.push("SELECT 1");
    const done = await run(statements, { ...options, base: this.#base });
    const results = done.results.slice(0, sent.length).map((result, i) => ({ ...result, ...sent[i] }));
    return { ...done, results, rolledBack: false, skipped: false, stateless: true };
  }
}

/** The statements of a script, with their values. @param {string} script @param {ScriptOptions["parameter"]} value */
function bind(script, value = () => null) {
  let before = 0;
  return split(script).map((place) => {
    let next = before;
    before += parametersOf(place.text).positional;
    const values = parameterSlots(place.text).map((name) => (name === null ? value(++next) : { [name]: value(name) }));
    return /** @type {Part} */ ({ ...place, statement: values.length > 0 ? [place.text, ...values] : place.text });
  });
}

/** The script as one SQL string, with the values of these parts. @param {string} text @param {Part[]} parts */
function whole(text, parts) {
  const values = parts.flatMap(({ statement }) => (typeof statement === "string" ? [] : statement.slice(1)));
  return /** @type {Part} */ ({
    text,
    begin: 0,
    end: text.length,
    statement: values.length ? [text, ...values] : text,
  });
}
