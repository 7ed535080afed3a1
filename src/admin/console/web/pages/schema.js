// Everything that stands in the schema, and what may be missing in it.
import { can, inWords } from "../lib/api.js";
import { createTable } from "../lib/create.js";
import { rowsOf, run } from "../lib/db.js";
import { ask, notify } from "../lib/dialog.js";
import { loadEdition } from "../lib/edition.js";
import { el } from "../lib/el.js";
import { plural } from "../lib/format.js";
import { relations } from "../lib/relations.js";
import { loadSchema, loadSizes } from "../lib/schema.js";
import { name } from "../lib/sql.js";
import { copyText, inBytes } from "../lib/value.js";

/** @typedef {import("../lib/schema.js").Table} Table */

/** @param {import("../app.js").View} view */
export async function show(view) {
  const [tables, edition] = await Promise.all([
    loadSchema({ signal: view.signal }),
    can("query") && loadEdition(view.signal),
  ]);
  if (edition) view.actions.append(el("span", { class: "badge", text: `Edition ${edition}` }));
  await new SchemaPage(view, tables).draw();
}

class SchemaPage {
  /** @type {Map<string, number>} */
  sizes = new Map();
  /** @type {Map<string, string>} */
  counts = new Map();

  /** @param {import("../app.js").View} view @param {Table[]} tables */
  constructor(view, tables) {
    this.view = view;
    this.tables = tables;
    this.open = new Set(view.path.slice(0, 1));
    this.search = el("input", {
      type: "search",
      placeholder: "Table or column",
      "aria-label": "Search tables and columns",
      spellcheck: false,
      oninput: () => this.draw(),
    });
    this.internal = el("input", { type: "checkbox", onchange: () => this.draw() });
    const sizes = el("button", {
      type: "button",
      text: "Sizes",
      title: "Reads the whole database",
      hidden: !can("query"),
      onclick: () => this.#measure(sizes),
    });
    const count = el("button", {
      type: "button",
      text: "Count rows",
      title: "Reads every table",
      onclick: () => this.#count(count),
    });
    view.actions.append(
      this.search,
      el(
        "label",
        { class: "check", title: "Show the internal tables of SQLite and its modules" },
        this.internal,
        "Internal",
      ),
      sizes,
      count,
    );
    if (can("execute")) {
      view.actions.append(el("button", { type: "button", text: "New table", onclick: () => this.#create() }));
    }
    this.list = el("div", { class: "schema" });
    this.about = el("p", { class: "muted" });
    this.picture = el("details", { class: "panel" });
    view.root.append(this.about, this.picture, this.list);
  }

  async #create() {
    const made = await createTable(this.tables);
    if (made === null) return;
    this.open.add(made);
    notify(`${made} was created`);
    await this.reload().catch((error) => notify(inWords(error), "bad"));
  }

  async reload() {
    this.tables = await loadSchema({ signal: this.view.signal });
    this.draw();
  }

  draw() {
    const words = this.search.value.toLowerCase();
    const shown = this.tables.filter(
      (table) =>
        (this.internal.checked || !table.internal) &&
        [table.name, ...table.columns.map((column) => column.name), ...table.indexes.map((index) => index.name)].some(
          (one) => one.toLowerCase().includes(words),
        ),
    );
    const own = this.tables.filter((table) => !table.internal);
    const count = (/** @type {number} */ n, /** @type {string} */ what) =>
      `${n} ${what}${n === 1 ? "" : what.endsWith("x") ? "es" : "s"}`;
    const views = own.filter((table) => table.kind === "view").length;
    const indexes = own.reduce((sum, table) => sum + table.indexes.length, 0);
    const triggers = own.reduce((sum, table) => sum + table.triggers.length, 0);
    this.about.textContent =
      own.length === 0
        ? "There are no tables yet."
        : `${count(own.length - views, "table")}, ${count(views, "view")}, ${count(indexes, "index")}, ${count(triggers, "trigger")}`;
    const drawn = relations(own, (table) => {
      this.open.add(table.name);
      this.draw();
      this.list.querySelector(`[data-table="${CSS.escape(table.name)}"]`)?.scrollIntoView({ block: "start" });
    });
    this.picture.hidden = drawn === null;
    if (drawn)
      this.picture.replaceChildren(
        el("summary", { text: "Relations" }),
        el("div", { class: "scroll" }, /** @type {any} */ (drawn)),
      );
    this.list.replaceChildren(...shown.map((table) => this.#table(table)));
  }

  /** @param {Table} table */
  #table(table) {
    const size = this.sizes.get(table.name);
    const indexSize = table.indexes.reduce((sum, index) => sum + (this.sizes.get(index.name) ?? 0), 0);
    const facts = [
      plural(table.columns.length, "column"),
      this.counts.get(table.name),
      size !== undefined && `${inBytes(size)}${indexSize ? ` + ${inBytes(indexSize)} indexes` : ""}`,
    ].filter(Boolean);
    const marks = [
      table.kind !== "table" && table.kind,
      table.strict && "STRICT",
      table.withoutRowid && "WITHOUT ROWID",
    ];
    const hints = hintsFor(table);
    const panel = el(
      "details",
      { class: "panel table", open: this.open.has(table.name), dataset: { table: table.name } },
      el(
        "summary",
        {},
        el("strong", { text: table.name, dir: "auto" }),
        marks.map((mark) => mark && el("span", { class: "badge", text: mark })),
        table.error && el("span", { class: "badge bad", text: "invalid" }),
        hints.length > 0 &&
          el("span", { class: "badge warn", text: hints.length === 1 ? "1 hint" : `${hints.length} hints` }),
        el("span", { class: "muted", text: facts.join(" · ") }),
      ),
    );
    const fill = () => {
      if (panel.open) this.open.add(table.name);
      else this.open.delete(table.name);
      if (panel.open && panel.childElementCount === 1) panel.append(...this.#details(table, hints));
    };
    panel.addEventListener("toggle", fill);
    if (panel.open) fill();
    return panel;
  }

  /** @param {Table} table @param {ReturnType<typeof hintsFor>} hints */
  #details(table, hints) {
    const writes = can("execute") && !table.internal;
    const keyOf = (/** @type {string} */ column) => table.foreignKeys.filter((key) => key.from.includes(column));
    const columns = table.columns.map((column) =>
      el(
        "tr",
        {},
        el("td", {}, el("strong", { text: column.name, dir: "auto" })),
        el("td", { text: column.type }),
        el(
          "td",
          {},
          [
            column.key > 0 && "PRIMARY KEY",
            column.notNull && "NOT NULL",
            column.generated && `generated, ${column.generated}`,
          ]
            .filter(Boolean)
            .join(", "),
          keyOf(column.name).flatMap((key) => [
            " → ",
            el("a", {
              href: `#/schema/${encodeURIComponent(key.table)}`,
              text: `${key.table}(${key.to.join(", ") || "primary key"})`,
            }),
            key.onDelete !== "NO ACTION" && ` on delete ${key.onDelete.toLowerCase()}`,
          ]),
        ),
        el("td", {}, column.fallback !== null && el("code", { text: column.fallback })),
      ),
    );
    const head = el(
      "tr",
      {},
      ["Column", "Type", "Constraints", "Default"].map((text) => el("th", { text })),
    );
    const query = (/** @type {string} */ sql, /** @type {string} */ text) =>
      el("a", { class: "button", text, href: `#/query?${new URLSearchParams({ sql })}` });
    const kind = table.kind === "view" ? "view" : "table";
    return [
      table.error && el("p", { class: "error", text: table.error }),
      hints.map((hint) =>
        el(
          "p",
          { class: "hint" },
          hint.text,
          writes &&
            hint.sql && [
              " ",
              el("a", { href: `#/query?${new URLSearchParams({ sql: hint.sql })}`, text: "Open the statement" }),
            ],
        ),
      ),
      el("div", { class: "scroll" }, el("table", {}, el("thead", {}, head), el("tbody", {}, columns))),
      this.#parts(
        "Indexes",
        table.indexes.map((index) => ({
          name: index.name,
          about: `(${index.columns.join(", ")})${index.unique ? " unique" : ""}${index.partial ? " partial" : ""}${this.sizes.has(index.name) ? `, ${inBytes(this.sizes.get(index.name) ?? 0)}` : ""}`,
          sql: index.sql,
          drop: writes && index.sql ? "index" : null,
        })),
      ),
      this.#parts(
        "Triggers",
        table.triggers.map((trigger) => ({
          name: trigger.name,
          about: "",
          sql: trigger.sql,
          drop: writes ? "trigger" : null,
        })),
      ),
      table.sql &&
        el("pre", { class: "statement", tabIndex: 0, "aria-label": `Definition of ${table.name}`, text: table.sql }),
      el(
        "div",
        { class: "toolbar" },
        !table.error && el("a", { class: "button", text: "Rows", href: `#/data/${encodeURIComponent(table.name)}` }),
        !table.error && query(`SELECT * FROM ${name(table.name)};`, "Query"),
        el("button", {
          type: "button",
          text: "Copy SQL",
          onclick: () => copyText(sqlOf(table)),
        }),
        el("span", { class: "space" }),
        writes &&
          el("button", {
            type: "button",
            class: "danger",
            text: `Drop ${kind}…`,
            onclick: () => this.#drop(kind, table.name),
          }),
      ),
    ]
      .flat()
      .filter((part) => part instanceof Node);
  }

  /** @param {string} title @param {{name: string, about: string, sql: string | null, drop: string | null}[]} parts */
  #parts(title, parts) {
    if (parts.length === 0) return null;
    return el(
      "div",
      {},
      el("h3", { text: title }),
      el(
        "ul",
        { class: "parts" },
        parts.map((part) =>
          el(
            "li",
            {},
            part.sql
              ? el(
                  "details",
                  {},
                  el("summary", {}, el("strong", { text: part.name }), ` ${part.about}`),
                  el("pre", { class: "statement", tabIndex: 0, text: part.sql }),
                )
              : el("span", {}, el("strong", { text: part.name }), ` ${part.about}`),
            part.drop &&
              el("button", {
                type: "button",
                class: "plain",
                text: "Drop…",
                "aria-label": `Drop ${part.name}`,
                onclick: () => this.#drop(part.drop ?? "", part.name),
              }),
          ),
        ),
      ),
    );
  }

  /** @param {string} kind @param {string} what */
  async #drop(kind, what) {
    const sql = `DROP ${kind.toUpperCase()} ${name(what)};`;
    const body = [
      kind === "table"
        ? "Its rows, indexes and triggers will be deleted on all nodes."
        : "It will be dropped on all nodes.",
      el("pre", { class: "statement", text: sql }),
    ];
    const done = await ask({
      title: `Drop the ${kind} ${what}?`,
      body,
      action: `Drop ${kind}`,
      danger: true,
      name: what.replace(/[\r\n]/g, ""), // an input has one line
      run: async (signal) => {
        const [result] = (await run([sql], { signal })).results;
        if (result?.error) throw new Error(result.error);
      },
    });
    if (!done) return;
    notify(`${what} was dropped`);
    await this.reload().catch((error) => notify(inWords(error), "bad"));
  }

  /** @param {HTMLButtonElement} button */
  async #measure(button) {
    await busy(button, async () => {
      this.sizes = await loadSizes({ signal: this.view.signal });
      this.draw();
    });
  }

  /** @param {HTMLButtonElement} button */
  async #count(button) {
    await busy(button, async () => {
      for (const table of this.tables.filter((one) => !one.internal && !one.error)) {
        this.counts.set(table.name, await rowCount(table, this.view.signal));
      }
      this.draw();
    });
  }
}

/** @param {Table} table @param {AbortSignal} signal */
async function rowCount(table, signal) {
  try {
    const { rows } = await rowsOf(`SELECT count(*) FROM ${name(table.name)}`, { signal });
    const count = Number(rows.at(0)?.[0]);
    return `${count.toLocaleString("en")} ${count === 1 ? "row" : "rows"}`;
  } catch (error) {
    if (inWords(error).startsWith("permission denied")) return "no permission";
    throw error;
  }
}

/** @param {Table} table */
function sqlOf({ sql, indexes, triggers }) {
  return [sql, ...indexes.map((one) => one.sql), ...triggers.map((one) => one.sql)]
    .filter(Boolean)
    .map((one) => `${one};\n`)
    .join("");
}

/** @param {HTMLButtonElement} button @param {() => Promise<void>} work */
async function busy(button, work) {
  button.disabled = true;
  button.classList.add("busy");
  try {
    await work();
  } catch (error) {
    notify(inWords(error), "bad");
  }
  button.disabled = false;
  button.classList.remove("busy");
}

/** What costs time without being seen. @param {Table} table @returns {{text: string, sql?: string}[]} */
function hintsFor(table) {
  if (table.kind !== "table") return [];
  const lists = table.indexes.filter((index) => !index.partial).map((index) => index.columns);
  const key = table.columns.filter((column) => column.key > 0).sort((a, b) => a.key - b.key);
  const all = [...lists, key.map((column) => column.name)];
  const begins = (/** @type {string[]} */ long, /** @type {string[]} */ short) =>
    short.every((column) => long.slice(0, short.length).includes(column));
  const missing = table.foreignKeys
    .filter((one) => !all.some((list) => begins(list, one.from)))
    .map((one) => ({
      text: `No index begins with ${one.from.join(", ")}: each DELETE in ${one.table} scans this whole table.`,
      sql: `CREATE INDEX ${name(`${table.name}_${one.from.join("_")}`)} ON ${name(table.name)}(${one.from.map(name).join(", ")});`,
    }));
  const needless = table.indexes
    .filter((index) => index.origin === "c" && !index.unique && !index.partial && !index.columns.includes("…"))
    .filter((index) =>
      table.indexes.some(
        (other) =>
          other !== index &&
          !other.partial &&
          other.columns.length > index.columns.length &&
          index.columns.every((column, i) => other.columns[i] === column),
      ),
    )
    .map((index) => ({
      text: `${index.name} is redundant: its columns are a prefix of another index.`,
      sql: `DROP INDEX ${name(index.name)};`,
    }));
  return [...missing, ...needless];
}
