// A dialog that makes a table. Its statement is shown while it grows, and can be gone on with as text.
import { ask } from "./dialog.js";
import { change, preview } from "./edit.js";
import { el } from "./el.js";
import { literal, name } from "./sql.js";

/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} type
 * @property {boolean} [key]
 * @property {boolean} [notNull]
 * @property {boolean} [unique]
 * @property {string} [fallback]  as it was typed
 * @property {string} [refers]  to the primary key of this table
 */

const kTypes = ["TEXT", "INTEGER", "REAL", "BLOB", "ANY"];

/** What may stand behind DEFAULT as it is; all else is a text. */
const kPlainDefault =
  /^([-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?|'([^']|'')*'|x'([0-9a-f]{2})*'|null|true|false|current_(date|time|timestamp)|\(.*\))$/is;

/** The statement; throws what is missing. Pure. @param {string} table @param {Column[]} columns */
export function tableSql(table, columns) {
  if (!table.trim()) throw new Error("The table needs a name.");
  const names = columns.map((column) => column.name.trim());
  if (names.length === 0) throw new Error("A table needs at least one column.");
  if (names.includes("")) throw new Error(`Column ${names.indexOf("") + 1} needs a name.`);
  const twice = names.find((one, i) => names.findIndex((other) => other.toLowerCase() === one.toLowerCase()) < i);
  if (twice) throw new Error(`Two columns are named ${twice}.`);
  const keys = columns.filter((column) => column.key);
  const lines = columns.map((column) => {
    const fallback = column.fallback?.trim() ?? "";
    return [
      name(column.name.trim()),
      column.type,
      keys.length === 1 && column.key && "PRIMARY KEY",
      column.notNull && !column.key && "NOT NULL",
      column.unique && !(column.key && keys.length === 1) && "UNIQUE",
      fallback && `DEFAULT ${kPlainDefault.test(fallback) ? fallback : literal(fallback)}`,
      column.refers && `REFERENCES ${name(column.refers)}`,
    ]
      .filter(Boolean)
      .join(" ");
  });
  if (keys.length > 1) lines.push(`PRIMARY KEY (${keys.map((column) => name(column.name.trim())).join(", ")})`);
  return `CREATE TABLE ${name(table.trim())}(\n  ${lines.join(",\n  ")}\n) STRICT;`;
}

/**
 * Asks for a table and makes it.
 * @param {import("./schema.js").Table[]} tables  those that there are
 * @returns {Promise<string | null>} its name; null: there is none
 */
export async function createTable(tables) {
  const parents = tables.filter((one) => one.kind === "table" && !one.internal && one.columns.some((c) => c.key > 0));
  const title = el("input", { type: "text", spellcheck: false, autocapitalize: "off", autocomplete: "off" });
  const body = el("tbody");
  const read = () => [...rows.values()].map((row) => row());
  const { shown, update } = preview(() => tableSql(title.value, read()));
  /** How each line is read. @type {Map<HTMLElement, () => Column>} */
  const rows = new Map();

  const add = (/** @type {Column} */ column) => {
    const number = rows.size + 1;
    const text = (/** @type {string} */ label, /** @type {string} */ value, /** @type {string} */ placeholder = "") =>
      el("input", { type: "text", value, placeholder, spellcheck: false, autocapitalize: "off", "aria-label": label });
    const box = (/** @type {string} */ label, /** @type {boolean | undefined} */ checked) =>
      el("input", { type: "checkbox", checked: checked ?? false, "aria-label": label });
    const own = text(`Name of column ${number}`, column.name);
    const type = el(
      "select",
      { "aria-label": "Type" },
      ...kTypes.map((one) => el("option", { value: one, text: one })),
    );
    type.value = column.type;
    const [key, notNull, unique] = [
      box("Part of the primary key", column.key),
      box("NOT NULL", column.notNull),
      box("UNIQUE", column.unique),
    ];
    const fallback = text("Default", "", "none");
    const refers = el(
      "select",
      { "aria-label": "Referenced table" },
      el("option", { value: "", text: "–" }),
      ...parents.map((one) => el("option", { value: one.name, text: one.name })),
    );
    const remove = el("button", { type: "button", class: "plain", "aria-label": "Remove this column", text: "×" });
    const row = el(
      "tr",
      {},
      ...[own, type, key, notNull, unique, fallback, refers, remove].map((one) => el("td", {}, one)),
    );
    remove.addEventListener("click", () => {
      rows.delete(row);
      row.remove();
      update();
    });
    rows.set(row, () => ({
      name: own.value,
      type: type.value,
      key: key.checked,
      notNull: notNull.checked,
      unique: unique.checked,
      fallback: fallback.value,
      refers: refers.value,
    }));
    body.append(row);
    return own;
  };
  add({ name: "id", type: "INTEGER", key: true });
  add({ name: "", type: "TEXT" });

  const heads = ["Column", "Type", "Key", "Not null", "Unique", "Default", "References", ""];
  const more = el("button", { type: "button", text: "Add a column" });
  more.addEventListener("click", () => {
    add({ name: "", type: "TEXT" }).focus();
    update();
  });
  const asText = el("button", { type: "button", class: "plain", text: "Edit as SQL" });
  asText.addEventListener("click", () => {
    const sql = shown.classList.contains("error")
      ? "CREATE TABLE name(\n  id INTEGER PRIMARY KEY\n) STRICT;"
      : shown.textContent;
    asText.closest("dialog")?.dispatchEvent(new Event("cancel", { cancelable: true }));
    location.hash = `#/query?${new URLSearchParams({ sql: sql ?? "" })}`;
  });
  const form = el(
    "div",
    { class: "new-table stack" },
    el("label", { class: "field" }, el("span", { text: "Name" }), title),
    el(
      "div",
      { class: "scroll" },
      el(
        "table",
        {},
        el(
          "thead",
          {},
          el(
            "tr",
            {},
            heads.map((text) => el("th", { text })),
          ),
        ),
        body,
      ),
    ),
    el("div", { class: "toolbar" }, more, asText),
    shown,
  );
  form.addEventListener("input", update);
  update();
  const done = ask({
    title: "New table",
    body: form,
    action: "Create",
    run: (signal) => change(tableSql(title.value, read()), signal),
  });
  title.focus();
  return (await done) ? title.value.trim() : null;
}
