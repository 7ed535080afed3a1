// The rows of a table: sorted, filtered, changed, followed. `#/data/people?sort=-id&f.name=~ann` is a whole view.
import { ApiError, api, can, inWords, isAbort } from "../lib/api.js";
import {
  countOf,
  filterFor,
  keyOf,
  kPage,
  kTests,
  placeOf,
  readAddress,
  statementOf,
  writeAddress,
} from "../lib/browse.js";
import { createTable } from "../lib/create.js";
import { rowsOf } from "../lib/db.js";
import { notify } from "../lib/dialog.js";
import { deleteRows, editCell, insertRow } from "../lib/edit.js";
import { el } from "../lib/el.js";
import { exportTable } from "../lib/export_dialog.js";
import { plural } from "../lib/format.js";
import { Grid } from "../lib/grid.js";
import { importFile } from "../lib/import.js";
import { readPage } from "../lib/scan.js";
import { loadSchema } from "../lib/schema.js";
import { literal } from "../lib/sql.js";
import { plain, showValue } from "../lib/value.js";

/** @typedef {import("../lib/json64.js").Value} Value */
/** @typedef {import("../lib/schema.js").Table} Table */

const kReadEveryMs = 2000;

/** @param {import("../app.js").View} view */
export async function show(view) {
  const tables = await loadSchema({ signal: view.signal });
  const wanted = view.path[0];
  if (wanted === undefined) return listTables(view, tables);
  const table =
    tables.find((one) => one.name === wanted) ?? tables.find((one) => one.name.toLowerCase() === wanted.toLowerCase());
  if (!table) throw new Error(`There is no table “${wanted}”.`);
  if (table.error) throw new Error(`“${table.name}” can't be read: ${table.error}`);
  view.setTitle(table.name);
  await new DataPage(view, table, tables).load();
}

/** @param {import("../app.js").View} view @param {Table[]} tables */
function listTables(view, tables) {
  const own = tables.filter((table) => !table.internal);
  const create = async () => {
    const made = await createTable(tables);
    if (made !== null) location.hash = `#/data/${encodeURIComponent(made)}`;
  };
  if (own.length === 0) {
    const how = can("execute") && el("button", { type: "button", text: "Create one", onclick: create });
    view.root.append(el("div", { class: "state" }, el("p", { text: "There are no tables yet." }), how));
    return;
  }
  if (can("execute")) view.actions.append(el("button", { type: "button", text: "New table", onclick: create }));
  const list = el("ul", { class: "table-list" });
  const search = el("input", {
    type: "search",
    placeholder: "Search tables",
    "aria-label": "Search tables",
    spellcheck: false,
  });
  const draw = () => {
    const found = own.filter((table) => table.name.toLowerCase().includes(search.value.toLowerCase()));
    list.replaceChildren(
      ...found.map((table) => {
        const about = `${table.kind === "table" ? "" : `${table.kind}, `}${plural(table.columns.length, "column")}`;
        return el(
          "li",
          {},
          el(
            "a",
            { href: `#/data/${encodeURIComponent(table.name)}` },
            el("strong", { text: table.name, dir: "auto" }),
            el("span", { class: "muted", text: table.error ?? about }),
          ),
        );
      }),
    );
    if (found.length === 0) list.append(el("li", { class: "muted", text: "No table matches." }));
  };
  search.addEventListener("input", draw);
  draw();
  view.actions.prepend(search);
  view.root.append(list);
}

class DataPage {
  /** @type {import("../lib/browse.js").Place | null} */
  place = null;
  /** Rows before the page; or after it, if the user came from the end, since the total may be unknown. */
  position = { fromEnd: false, rows: 0 };
  /** As they came: the key's values first. @type {Value[][]} */
  rows = [];
  more = false;
  /** @type {number | null} */
  total = null;
  loading = new AbortController();

  /** @param {import("../app.js").View} view @param {Table} table @param {Table[]} tables */
  constructor(view, table, tables) {
    this.view = view;
    this.table = table;
    this.tables = tables;
    this.key = keyOf(table);
    this.shown = readAddress(view.query, table);
    const writes = can("execute") && this.key !== null;
    const button = (/** @type {string} */ text, /** @type {string} */ title, /** @type {() => void} */ onclick) =>
      el("button", { type: "button", text, title, onclick });

    const jump = el(
      "select",
      { "aria-label": "Table" },
      ...tables
        .filter((one) => !one.internal || one === table)
        .map((one) => el("option", { value: one.name, text: one.name })),
    );
    jump.value = table.name;
    jump.addEventListener("change", () => {
      location.hash = `#/data/${encodeURIComponent(jump.value)}`;
    });
    const live = el("input", { type: "checkbox" });
    live.addEventListener("change", () => this.#follow(live));
    view.actions.append(
      jump,
      el("label", { class: "check", title: "Refresh when rows change", hidden: !can("query") }, live, "Live"),
      el("a", {
        class: "button",
        text: "Query",
        title: "Open as a statement on the Query page",
        onclick: () => this.#toQuery(),
        href: "#/query",
      }),
      button("Export", "Save the rows to a file", () => exportTable(table, this.shown)),
    );
    if (writes) {
      view.actions.append(
        button("Import", "Insert rows from a CSV or JSON file", async () => (await importFile(table)) && this.load()),
        button("Insert row", "", async () => (await insertRow(table)) && this.load()),
      );
    }

    this.filters = el("div", { class: "filters" });
    this.delete = button("Delete row", "Delete the selected rows", () => this.#delete());
    this.delete.classList.add("danger");
    this.delete.hidden = !writes;
    this.range = el("span", { class: "muted", role: "status" });
    this.pages = {
      first: button("First", "", () => this.#go(null)),
      back: button("Previous", "", () => this.#turn(true)),
      next: button("Next", "", () => this.#turn(false)),
      last: button("Last", "", () => this.#last()),
    };
    const foreign = new Map(table.foreignKeys.filter((one) => one.from.length === 1).map((one) => [one.from[0], one]));
    this.grid = new Grid({
      label: table.name,
      columns: table.columns.map((column) => ({
        name: column.name,
        type: column.type.toLowerCase(),
        ...(column.key > 0 && { mark: "key" }),
        hint: [
          column.name,
          column.type,
          column.key ? "primary key" : "",
          column.notNull ? "NOT NULL" : "",
          column.generated && `generated, ${column.generated}`,
        ]
          .filter(Boolean)
          .join(", "),
      })),
      rows: { length: 0, at: () => [] },
      onopen: (row, column) => this.#open(row, column, writes),
      onsort: (column) => this.#sort(column),
      onselect: () => this.#nameDelete(),
      decorate: (cell, row, column) => this.#link(cell, row, foreign.get(table.columns[column]?.name ?? "")),
    });
    this.grid.element.classList.add("tall");
    const { first, back, next, last } = this.pages;
    view.root.append(
      this.filters,
      this.grid.element,
      el(
        "div",
        { class: "toolbar pages" },
        first,
        back,
        this.range,
        next,
        last,
        el("span", { class: "space" }),
        this.delete,
      ),
    );
    if (table.kind === "view")
      view.root.append(el("p", { class: "muted", text: "This is a view. Edit its rows in the underlying tables." }));
    this.#drawFilters();
  }

  async load() {
    this.loading.abort();
    const loading = new AbortController();
    this.loading = loading;
    const signal = AbortSignal.any([loading.signal, this.view.signal]);
    this.grid.element.setAttribute("aria-busy", "true");
    // One row more tells that there is a next page.
    const { rows, decode } = await readPage(this.table, this.shown, this.place, kPage + 1, {
      signal,
      timeLimit: "30s",
    });
    const keys = () => JSON.stringify(this.#selected().map((row) => row.slice(0, this.key?.length ?? 0).map(literal)));
    const chosen = keys();
    let all = Array.from(rows, decode);
    const beyond = all.length > kPage;
    all = all.slice(0, kPage);
    if (this.place?.back) all.reverse();
    // Whoever goes back to the beginning sees a full page.
    if (this.place?.back && this.place.values && !beyond) return this.#go(null);
    this.more = this.place?.back ? this.place.values !== null : beyond;
    this.rows = all;
    this.grid.element.removeAttribute("aria-busy");
    if (keys() !== chosen) this.grid.touched = false; // other rows stand there now: they weren't chosen
    this.#draw();
    this.#count(signal);
  }

  /** Shows errors as notices: the rows that are there stay. */
  async #reload() {
    try {
      await this.load();
    } catch (error) {
      if (isAbort(error)) return;
      this.grid.element.removeAttribute("aria-busy");
      notify(inWords(error), "bad");
    }
  }

  #draw() {
    const { grid, rows, table, shown } = this;
    const key = this.key?.length ?? 0;
    const empty = grid.rows.length === 0;
    const at = table.columns.findIndex((column) => column.name === shown.sort?.column);
    grid.sorted = shown.sort && { column: at, descending: shown.sort.descending };
    grid.setRows({ length: rows.length, at: (row) => rows[row]?.slice(key) ?? [] });
    this.#sayRange();
    if (empty) grid.fit();
    grid.draw();
    this.#nameDelete();
  }

  /** Where the page is: the label, the row numbers and the buttons. */
  #sayRange() {
    const { position, rows, total, pages } = this;
    const before = !position.fromEnd
      ? position.rows
      : total === null
        ? null
        : Math.max(total - position.rows - rows.length, 0);
    const count = (/** @type {number} */ n) => n.toLocaleString("en");
    if (rows.length === 0)
      this.range.textContent = this.shown.filters.length > 0 ? "No rows match the filters." : "No rows yet.";
    else if (before === null)
      this.range.textContent = `${count(position.rows + rows.length)} to ${count(position.rows + 1)} from the end`;
    else
      this.range.textContent = `${count(before + 1)} to ${count(before + rows.length)}${total === null ? "" : ` of ${count(total)}`}`;
    this.grid.numberFrom((before ?? 0) + 1);
    pages.first.disabled = pages.back.disabled = before === 0;
    pages.next.disabled = !this.more;
    pages.last.disabled = !this.more || (!this.key && total === null);
  }

  /** A large table takes long to count: then there is no total. @param {AbortSignal} signal */
  async #count(signal) {
    let total = null;
    try {
      const { rows } = await rowsOf(countOf(this.table, this.shown.filters), { signal, timeLimit: "2s" });
      total = Number(rows.at(0)?.[0]);
    } catch {
      // The page is shown without a total.
    }
    if (signal.aborted) return;
    this.total = total;
    this.#sayRange();
  }

  /** @param {import("../lib/browse.js").Place | null} place */
  async #go(place, position = { fromEnd: false, rows: 0 }) {
    this.place = place;
    this.position = position;
    await this.#reload();
    this.grid.element.scrollTop = 0;
  }

  /** For rows without a key. @param {number} rows */
  #skip(rows) {
    const offset = Math.max(rows, 0);
    this.#go({ back: false, values: null, offset }, { fromEnd: false, rows: offset });
  }

  #last() {
    if (this.key) this.#go({ back: true, values: null }, { fromEnd: true, rows: 0 });
    else this.#skip((this.total ?? 0) - kPage);
  }

  /** @param {boolean} back */
  #turn(back) {
    const row = back ? this.rows[0] : this.rows.at(-1);
    // A second click before the page has arrived would start from the same row, but count on.
    if (!row || this.grid.element.hasAttribute("aria-busy")) return;
    const { fromEnd, rows: skipped } = this.position;
    const rows = Math.max(back === fromEnd ? skipped + this.rows.length : skipped - kPage, 0);
    if (this.key) this.#go({ back, values: placeOf(this.table, this.shown, row) }, { fromEnd, rows });
    else this.#skip(rows);
  }

  /** Up, down, as it is stored. @param {number} column */
  #sort(column) {
    const own = this.table.columns[column]?.name ?? "";
    const { sort } = this.shown;
    const same = sort?.column === own;
    this.shown.sort = same && sort.descending ? null : { column: own, descending: same };
    this.#changed();
  }

  #changed() {
    this.view.setQuery(writeAddress(this.shown), { push: true });
    this.total = null;
    this.#drawFilters();
    this.#go(null);
  }

  #drawFilters() {
    const { filters } = this.shown;
    const chips = filters.map((filter) =>
      el(
        "span",
        { class: "chip" },
        el(
          "span",
          {},
          el("strong", { text: filter.column }),
          ` ${kTests[/** @type {keyof typeof kTests} */ (filter.test)]} `,
          filter.test.endsWith("null") ? null : el("code", { text: filter.text }),
        ),
        el("button", {
          type: "button",
          class: "plain",
          "aria-label": `Remove the filter on ${filter.column}`,
          text: "×",
          onclick: () => {
            filters.splice(filters.indexOf(filter), 1);
            this.#changed();
          },
        }),
      ),
    );
    const column = el(
      "select",
      { "aria-label": "Column" },
      ...this.table.columns.map((one) => el("option", { value: one.name, text: one.name })),
    );
    const test = el(
      "select",
      { "aria-label": "Operator" },
      ...Object.entries(kTests).map(([value, text]) => el("option", { value, text })),
    );
    test.value = "~";
    const text = el("input", {
      type: "text",
      "aria-label": "Value",
      placeholder: "Value",
      spellcheck: false,
      autocapitalize: "off",
    });
    test.addEventListener("change", () => {
      text.hidden = test.value.endsWith("null");
    });
    const form = el("form", { class: "joined" }, column, test, text, el("button", { type: "submit", text: "Filter" }));
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      filters.push({ column: column.value, test: test.value, text: text.hidden ? "" : text.value });
      this.#changed();
    });
    this.filters.replaceChildren(form, ...chips);
  }

  /** @param {number} row @param {number} column @param {boolean} writes */
  async #open(row, column, writes) {
    const values = this.rows[row];
    const own = this.table.columns[column];
    if (!values || !own) return;
    if (!writes || own.generated) return showValue(own.name, values[(this.key?.length ?? 0) + column] ?? null);
    await editCell(this.table, values, column);
    await this.#reload(); // also if somebody else was quicker
  }

  #selected() {
    if (!this.grid.touched) return [];
    const { top, bottom } = this.grid.selection;
    return this.rows.slice(Math.max(top, 0), bottom + 1);
  }

  #nameDelete() {
    const { length } = this.#selected();
    this.delete.textContent = length > 1 ? `Delete ${length} rows` : "Delete row";
    this.delete.disabled = length === 0;
  }

  async #delete() {
    await deleteRows(this.table, this.#selected());
    await this.#reload();
  }

  /** A foreign key leads to its row. @param {HTMLElement} cell @param {number} row @param {import("../lib/schema.js").ForeignKey | undefined} key */
  #link(cell, row, key) {
    if (!key) return;
    const at = this.table.columns.findIndex((column) => column.name === key.from[0]);
    const value = this.rows[row]?.[(this.key?.length ?? 0) + at] ?? null;
    const other = this.tables.find((table) => table.name.toLowerCase() === key.table.toLowerCase());
    const named = key.to[0]?.toLowerCase();
    const to = other?.columns.find((column) =>
      named === undefined ? column.key === 1 : column.name.toLowerCase() === named,
    )?.name;
    if (value === null || !other || !to) return;
    const label = `Open ${to} ${plain(value)} in ${other.name}`;
    cell.append(
      el("a", {
        class: "foreign",
        href: `#/data/${encodeURIComponent(other.name)}?${filterFor(to, value)}`,
        title: label,
        "aria-label": label,
        tabIndex: -1,
        text: "↗",
      }),
    );
  }

  #toQuery() {
    const sql = statementOf(this.table, this.shown);
    setTimeout(() => {
      location.hash = `#/query?${new URLSearchParams({ sql })}`;
    });
  }

  /** Reads the rows anew whenever the table changes. @param {HTMLInputElement} box */
  async #follow(box) {
    this.following?.abort();
    if (!box.checked) return;
    const stop = new AbortController();
    this.following = stop;
    const signal = AbortSignal.any([stop.signal, this.view.signal]);
    try {
      const headers = { Accept: "application/x-ndjson" };
      const answer = await api.request(`../db/changes?${new URLSearchParams({ tables: this.table.name })}`, {
        headers,
        signal,
      });
      const lines = answer.body?.getReader();
      let waits = false;
      for (let piece = await lines?.read(); piece && !piece.done; piece = await lines?.read()) {
        // Each ten seconds a line tells only that the connection lives.
        if (!new TextDecoder().decode(piece.value).includes('"seq"') || waits) continue;
        waits = true;
        setTimeout(async () => {
          waits = false;
          if (!signal.aborted) await this.#reload();
        }, 250);
      }
      throw new Error("The connection was closed. Enable “Live” again to reconnect.");
    } catch (error) {
      if (isAbort(error)) return;
      // There is no change stream without -watch (503), nor for a view or a virtual table (400): poll instead.
      if (error instanceof ApiError && [400, 503].includes(error.status)) return this.#readOften(signal);
      box.checked = false;
      notify(inWords(error), "bad");
    }
  }

  /** @param {AbortSignal} signal */
  #readOften(signal) {
    const timer = setInterval(() => document.hidden || this.#reload(), kReadEveryMs);
    signal.addEventListener("abort", () => clearInterval(timer));
  }
}
