// EXPLAIN QUERY PLAN as a tree, with what is slow in it said in words.
import { el } from "./el.js";

/** @param {Iterable<import("./json64.js").Value[]>} rows  id, parent, unused, detail */
export function planTree(rows) {
  /** @type {Map<unknown, HTMLUListElement>} */
  const lists = new Map([[0, el("ul", { class: "plan" })]]);
  for (const [id, parent, , detail] of rows) {
    const text = String(detail);
    const inner = el("ul");
    lists.set(id, inner);
    (lists.get(parent) ?? lists.get(0))?.append(el("li", {}, el("code", { text }), remark(text), inner));
  }
  for (const list of lists.values()) if (list.childElementCount === 0 && list.parentElement) list.remove();
  return /** @type {HTMLUListElement} */ (lists.get(0));
}

/** @param {string} text */
function remark(text) {
  if (/^SCAN (?!CONSTANT ROW)/.test(text)) {
    const index = text.includes("USING COVERING INDEX");
    return el("span", {
      class: index ? "badge" : "badge warn",
      text: index ? "full index scan" : "full table scan",
    });
  }
  if (/USING AUTOMATIC/.test(text))
    return el("span", { class: "badge warn", text: "automatic index, built on each run" });
  if (/^USE TEMP B-TREE/.test(text)) return el("span", { class: "badge", text: "temporary sort" });
  if (/^SEARCH /.test(text)) return el("span", { class: "badge good", text: "index lookup" });
  return null;
}
