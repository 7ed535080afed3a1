// The responses of /db/history/writes and /db/history/undo as elements.
import { el } from "../../lib/el.js";
import { plural } from "../../lib/format.js";
import { zoned } from "../../lib/point.js";

/**
 * @typedef {import("../../lib/el.js").Child} Child
 * @typedef {object} Write
 * @property {string} id
 * @property {string} time
 * @property {string} user
 * @property {string[]} statements
 * @property {number} omitted_statements
 * @property {number} similar
 * @property {boolean} stopped
 * @typedef {object} List
 * @property {Write[]} writes  oldest first
 * @property {number} matches
 * @property {number} omitted_kinds
 * @property {number} [searched]
 * @property {string} [range]
 * @property {string[]} notes
 * @typedef {{table: string, row: string, reason: string}} Conflict
 * @typedef {object} Table
 * @property {string} name
 * @property {number} deleted
 * @property {number} updated
 * @property {number} inserted
 * @property {number} conflicts
 * @property {number} warnings
 * @property {{change: string, row: string, values: string}[]} rows
 * @typedef {List & {tables: Table[], conflicts: Conflict[], warnings: Conflict[], other_changes: string[], problem?: string}} Preview
 */

const muted = (/** @type {string} */ text) => el("div", { class: "muted", text });
const code = (/** @type {string} */ text) => el("code", { text });

/** @param {string[]} titles @param {Child[][]} rows */
function grid(titles, rows) {
  const head = titles.map((text) => el("th", { scope: "col", text }));
  const body = rows.map((cells) => el("tr", {}, ...cells.map((cell) => el("td", {}, cell))));
  return el(
    "div",
    { class: "scroll", tabindex: 0 },
    el("table", {}, el("thead", {}, el("tr", {}, head)), el("tbody", {}, body)),
  );
}

/** Newest first. @param {List} list @param {(id: string) => void} [choose] */
export function writesTable(list, choose) {
  const statements = (/** @type {Write} */ write) =>
    el(
      "div",
      { class: "write-sql" },
      write.statements.map((sql) => el("div", {}, code(sql))),
      write.omitted_statements > 0 && muted(`And ${plural(write.omitted_statements, "more statement")}`),
      write.stopped && muted("It was stopped"),
      write.similar > 0 && muted(`The last of ${write.similar + 1} that differ only in values`),
    );
  const action = (/** @type {Write} */ { id }) =>
    choose
      ? el(
          "span",
          {},
          el("button", {
            type: "button",
            text: "Review…",
            "aria-label": `Review write ${id}`,
            onclick: () => choose(id),
          }),
          ` ${id}`,
        )
      : id;
  const rows = [...list.writes].reverse().map((one) => [action(one), zoned(one.time), one.user, statements(one)]);
  return el(
    "div",
    { class: "writes" },
    grid(["Write", "Time", "User", "Statement"], rows),
    list.omitted_kinds > 0 && muted(`Not shown: ${plural(list.omitted_kinds, "other kind")} of write.`),
  );
}

/** The rows that stay as they are, and those that are undone although a later write set them too. @param {Preview} preview */
export function attention(preview) {
  const block = (/** @type {"conflicts" | "warnings"} */ list, /** @type {string} */ noun) => {
    const count = preview.tables.reduce((sum, table) => sum + table[list], 0);
    const rows = preview[list].map((one) => [one.table, code(one.row), one.reason]);
    const more = count > rows.length && muted(`And ${count - rows.length} more`);
    return (
      count > 0 && el("div", {}, el("h3", { text: plural(count, noun) }), grid(["Table", "Row", "Reason"], rows), more)
    );
  };
  return el("div", { class: "stack" }, block("conflicts", "conflict"), block("warnings", "warning"));
}

/** @param {Table} table */
function changedRows(table) {
  const changes = /** @type {const} */ (["deleted", "updated", "inserted"]).filter((change) => table[change] > 0);
  const more = changes.reduce((sum, change) => sum + table[change], 0) - table.rows.length;
  const rows = table.rows.map((one) => [one.change, code(one.row), code(one.values)]);
  return el(
    "div",
    {},
    el("h3", {
      text: `${table.name}: ${changes.map((change) => `${plural(table[change], "row")} ${change}`).join(", ")}`,
    }),
    grid(["Change", "Row", "Values"], rows),
    more > 0 && muted(`And ${more} more`),
  );
}

/** @param {Preview} preview */
export const previewOf = (preview) =>
  el(
    "div",
    { class: "stack" },
    el("h3", { text: `To undo: ${plural(preview.matches, "write")}. All other writes are kept.` }),
    writesTable(preview),
    preview.tables.map(changedRows),
    preview.other_changes.map((change) => el("p", { text: `The write ${change}.` })),
    attention(preview),
    preview.notes.map((note) => muted(`Note: ${note}`)),
  );
