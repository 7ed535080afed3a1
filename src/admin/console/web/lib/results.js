// What statements came to: a table, a count or an error for each.
import { inWords, isAbort } from "./api.js";
import { notify } from "./dialog.js";
import { el } from "./el.js";
import { kFormats, write } from "./export.js";
import { Grid } from "./grid.js";
import { save } from "./save.js";
import { firstWord, reads, tokens } from "./sql.js";
import { showValue, typeOf } from "./value.js";

/** @typedef {import("./answer.js").SqlResult} SqlResult */
/**
 * @typedef {object} Asked
 * @property {string} text
 * @property {() => void} [reveal]  shows it in the editor
 * @property {(options: import("./db.js").RunOptions) => Promise<SqlResult | undefined>} [again]  runs it without a row
 *   limit; only for queries
 * @property {string} [note]
 */

const kRowsPerChunk = 5000;
const kWrites = new Set(["INSERT", "UPDATE", "DELETE", "REPLACE"]);

/** One statement's result. Rows may still come: `update` shows them. */
export class ResultView {
  /** @type {Grid | null} */
  #grid = null;
  /** @type {Uint32Array | null} */
  #order = null;
  /** @type {SqlResult | null} */
  #result = null;

  /** @param {string} number  of the statement in its script */
  constructor(number) {
    /** @type {Asked} */
    this.asked = { text: "" };
    this.number = number;
    this.count = el("span", { class: "muted" });
    this.buttons = el("span", { class: "buttons" });
    this.body = el("div", { class: "result-body" });
    this.title = el("code", { class: "result-title" });
    this.element = el(
      "section",
      { class: "result", "aria-label": `Result ${number}` },
      el("header", {}, el("span", { class: "badge", text: number }), this.title, this.count, this.buttons),
      this.body,
    );
  }

  /** Which statement it was is known only at the end of the response. @param {Asked} asked @param {SqlResult} result */
  finish(asked, result) {
    this.asked = asked;
    this.title.textContent = asked.text.replace(/\s+/g, " ").slice(0, 300);
    this.title.title = asked.text.slice(0, 2000);
    this.update(result);
    if (asked.note) this.element.append(el("p", { class: "note muted", text: asked.note }));
  }

  /** @param {SqlResult} result @param {boolean} [last]  all of it is here */
  update(result, last = true) {
    this.#result = result;
    if (result.error !== undefined) return this.#error(result.error);
    if (!result.columns) return this.#written(result);
    const { length } = result.rows;
    const time = result.time ? ` · ${inTime(result.time)}` : "";
    this.count.textContent = `${length.toLocaleString("en")}${result.more ? "+" : ""} ${length === 1 ? "row" : "rows"}${last ? time : " …"}`;
    if (this.#grid) {
      this.#grid.setRows(this.#sorted());
    } else {
      const { columns, types } = result;
      this.#grid = new Grid({
        label: `Result ${this.number}`,
        columns: columns.map((name, i) => ({ name, type: types?.[i] ?? "" })),
        rows: result.rows,
        onopen: (row, column) => showValue(columns[column] ?? "", this.#sorted().at(row)[column] ?? null),
        onsort: (column) => this.#sort(column),
      });
      this.body.replaceChildren(this.#grid.element);
    }
    if (last) this.#offer(result);
  }

  /** @param {string} error */
  #error(error) {
    this.element.classList.add("failed");
    this.count.textContent = "";
    const { reveal } = this.asked;
    this.body.replaceChildren(
      el(
        "p",
        { class: "error", role: "alert" },
        el("strong", { text: `Statement ${this.number} failed: ` }),
        error,
        reveal && el("button", { type: "button", class: "plain", text: "Show the statement", onclick: reveal }),
      ),
    );
  }

  /** @param {SqlResult} result */
  #written(result) {
    const word = firstWord(this.asked.text);
    // The API repeats the counts of the last write behind other statements.
    const writes = kWrites.has(word) || (word === "WITH" && !reads(this.asked.text));
    const changed = result.rows_affected ?? 0;
    const inserted = word === "INSERT" || word === "REPLACE" ? result.last_insert_id : undefined;
    const text = writes ? `${changed.toLocaleString("en")} ${changed === 1 ? "row" : "rows"} changed` : "Done";
    this.count.textContent = result.time ? inTime(result.time) : "";
    this.body.replaceChildren(
      el("p", { text: inserted === undefined || !changed ? text : `${text}, last id ${inserted}` }),
    );
  }

  /** @param {SqlResult} result */
  #offer(result) {
    const format = el(
      "select",
      { "aria-label": "Save as a file" },
      el("option", { value: "", text: "Save as…" }),
      ...Object.entries(kFormats).map(([value, { label }]) => el("option", { value, text: label })),
    );
    format.addEventListener("change", async () => {
      const chosen = /** @type {import("./export.js").Format} */ (format.value);
      format.value = "";
      format.disabled = true;
      try {
        // "Save" means all rows, not those that are shown.
        if (result.more && this.asked.again) await this.loadAll();
        await this.save(chosen);
      } catch (error) {
        if (!isAbort(error)) notify(inWords(error), "bad");
      } finally {
        format.disabled = false;
      }
    });
    const copy = el("button", {
      type: "button",
      class: "plain",
      text: "Copy",
      title: "Copy the selected cells, or all cells",
      onclick: () => this.#grid?.copy(true),
    });
    this.buttons.replaceChildren(copy, format);
    if (result.more && this.asked.again) {
      const all = el("button", { type: "button", text: "Load all rows" });
      all.addEventListener("click", async () => {
        all.disabled = true;
        await this.loadAll().catch((error) => isAbort(error) || notify(inWords(error), "bad"));
        all.disabled = false;
      });
      this.buttons.prepend(all);
    }
  }

  /** Runs it again without a limit. */
  async loadAll() {
    const stop = new AbortController();
    const cancel = el("button", { type: "button", text: "Cancel", onclick: () => stop.abort() });
    const complete = this.#result;
    this.buttons.replaceChildren(cancel);
    let drawn = 0;
    try {
      const result = await this.asked.again?.({
        signal: stop.signal,
        onrows: (result) => {
          if (performance.now() - drawn < 200) return;
          drawn = performance.now();
          this.#order = null;
          this.update(result, false);
        },
      });
      if (result?.error) throw new Error(result.error);
      this.#order = null;
      if (this.#grid) this.#grid.sorted = null;
      if (result) this.update(result);
    } catch (error) {
      // The rows that have arrived are not all rows.
      if (complete) this.update(complete);
      throw error;
    }
  }

  /** @param {import("./export.js").Format} format */
  async save(format) {
    const result = this.#result;
    if (!result?.columns) return;
    const sorted = this.#sorted();
    function* pages() {
      for (let begin = 0; begin < sorted.length; begin += kRowsPerChunk)
        yield Array.from({ length: Math.min(kRowsPerChunk, sorted.length - begin) }, (_, i) => sorted.at(begin + i));
    }
    const table = tableOf(this.asked.text) ?? "result";
    const { blob, changes } = await write(format, { columns: result.columns, table }, pages());
    save(blob, `${table}.${kFormats[format].ending}`);
    const warnings = [
      result.more && "The file has only the rows that are shown: this statement is not run a second time.",
      result.rows.hasReplacementCharacter() &&
        "Some text has U+FFFD, which may stand for bytes that are not UTF-8. Export on the Data page keeps such bytes.",
      changes,
    ].filter(Boolean);
    if (warnings.length > 0) notify(warnings.join(" "), "warn");
  }

  /** @returns {import("./grid.js").RowSource} */
  #sorted() {
    const rows = this.#result?.rows ?? { length: 0, at: () => [] };
    const order = this.#order;
    return order ? { length: order.length, at: (index) => rows.at(order[index] ?? 0) } : rows;
  }

  /** By one column: up, down, as it came. @param {number} column */
  #sort(column) {
    const grid = this.#grid;
    const rows = this.#result?.rows;
    if (!grid || !rows) return;
    const was = grid.sorted?.column === column ? grid.sorted : null;
    grid.sorted = was?.descending ? null : { column, descending: was !== null };
    this.#order = grid.sorted && orderOf(rows, column, grid.sorted.descending);
    grid.setRows(this.#sorted());
  }
}

const kRanks = { null: 0, integer: 1, real: 1, text: 2, blob: 3 };

/**
 * SQLite's order: NULL, numbers, texts, BLOBs.
 * @param {import("./grid.js").RowSource} rows @param {number} column @param {boolean} descending
 */
export function orderOf(rows, column, descending) {
  const keys = Array.from({ length: rows.length }, (_, i) => {
    const value = rows.at(i)[column] ?? null;
    const type = typeOf(value);
    const sortable =
      type === "blob"
        ? /** @type {import("./json64.js").Bytes} */ (value).hex()
        : type === "real"
          ? Number(String(value).replace("Inf", "Infinity"))
          : type === "text"
            ? String(value)
            : value;
    return /** @type {[number, any]} */ ([kRanks[type], sortable]);
  });
  const order = Uint32Array.from(keys, (_, i) => i);
  const sign = descending ? -1 : 1;
  return order.sort((a, b) => {
    const [x, y] = [keys[a] ?? [0, 0], keys[b] ?? [0, 0]];
    if (x[0] !== y[0]) return sign * (x[0] - y[0]);
    return x[1] === y[1] ? a - b : x[1] < y[1] ? -sign : sign;
  });
}

/** The table that a statement is about, if it is one only. @param {string} sql */
export function tableOf(sql) {
  /** @type {string | null} */
  let found = null;
  let take = false;
  for (const token of tokens(sql)) {
    if (take && (token.kind === "word" || token.kind === "quoted")) {
      if (found !== null) return null;
      found = token.kind === "word" ? token.text : token.text.slice(1, -1).replaceAll('""', '"');
    }
    take = token.kind === "word" && /^(from|join|into|update)$/i.test(token.text);
  }
  return found;
}

/** @param {number} seconds */
export function inTime(seconds) {
  if (seconds >= 10) return `${seconds.toFixed(1)} s`;
  if (seconds >= 1) return `${seconds.toFixed(2)} s`;
  const ms = seconds * 1000;
  return `${ms >= 100 ? ms.toFixed(0) : ms >= 1 ? ms.toFixed(1) : ms.toFixed(2)} ms`;
}
