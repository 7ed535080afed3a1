// Queries that were run, and those that were saved under a name.
import { el } from "./el.js";
import { dateTime } from "./format.js";
import { keep, recall } from "./keep.js";

/**
 * @typedef {object} Entry
 * @property {string} text
 * @property {number} at  Unix time in ms
 * @property {string} [name]  of a saved one
 * @property {boolean} [failed]
 * @property {number} [seconds]
 */

const kEntries = 500;
const kChars = 50_000; // longer texts (dumps) aren't remembered

/** @param {Entry} entry */
export function remember(entry) {
  if (entry.text.length > kChars) return;
  let all = [entry, .../** @type {Entry[]} */ (recall("history", [])).filter((one) => one.text !== entry.text)].slice(
    0,
    kEntries,
  );
  while (!keep("history", all) && all.length > 1) all = all.slice(0, Math.floor(all.length / 2));
}

/** @param {string} name @param {string} text */
export function saveQuery(name, text) {
  const others = /** @type {Entry[]} */ (recall("saved", [])).filter((one) => one.name !== name);
  return keep("saved", [{ name, text, at: Date.now() }, ...others]);
}

/**
 * Lets the user search and pick one.
 * @param {"history" | "saved"} first  the list that is shown
 * @returns {Promise<Entry | null>}
 */
export function pickQuery(first) {
  let shown = first;
  const search = el("input", {
    type: "search",
    placeholder: "Search",
    "aria-label": "Search queries",
    spellcheck: false,
  });
  const list = el("ul", { class: "picks" });
  const tabs = ["history", "saved"].map((which) =>
    el("button", { type: "button", role: "tab", text: which === "history" ? "History" : "Saved", dataset: { which } }),
  );
  const close = el("button", { type: "button", text: "Close" });
  const dialog = el(
    "dialog",
    { class: "wide", "aria-label": "Queries" },
    el("div", { class: "tabs", role: "tablist" }, tabs),
    search,
    list,
    el("div", { class: "buttons" }, close),
  );

  return new Promise((resolve) => {
    const end = (/** @type {Entry | null} */ entry) => {
      dialog.close();
      dialog.remove();
      resolve(entry);
    };
    const draw = () => {
      const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
      const all = /** @type {Entry[]} */ (recall(shown, []));
      const found = all.filter((one) =>
        words.every((word) => `${one.name ?? ""} ${one.text}`.toLowerCase().includes(word)),
      );
      list.replaceChildren(...found.map((entry) => line(entry, all)));
      if (found.length > 0) return;
      const nothing = shown === "history" ? "Queries that you run appear here." : "Queries that you save appear here.";
      list.append(el("li", { class: "muted", text: all.length > 0 ? "No matches." : nothing }));
    };
    const line = (/** @type {Entry} */ entry, /** @type {Entry[]} */ all) => {
      const forget = () => {
        keep(
          shown,
          all.filter((one) => one !== entry),
        );
        draw();
      };
      const about = [
        dateTime(entry.at),
        entry.failed ? "failed" : "",
        entry.seconds ? `${(entry.seconds * 1000).toFixed(1)} ms` : "",
      ];
      return el(
        "li",
        {},
        el(
          "button",
          { type: "button", class: "pick", onclick: () => end(entry) },
          entry.name && el("strong", { text: entry.name }),
          el("code", { text: entry.text.slice(0, 500) }),
          el("small", { class: "muted", text: about.filter(Boolean).join(" · ") }),
        ),
        el("button", { type: "button", class: "plain", "aria-label": "Delete this query", text: "×", onclick: forget }),
      );
    };
    const change = (/** @type {string} */ which) => {
      shown = which === "saved" ? "saved" : "history";
      tabs.forEach((tab, i) => {
        tab.setAttribute("aria-selected", String((i === 1) === (shown === "saved")));
      });
      draw();
    };
    for (const tab of tabs) tab.addEventListener("click", () => change(tab.dataset.which ?? ""));
    search.addEventListener("input", draw);
    close.addEventListener("click", () => end(null));
    dialog.addEventListener("cancel", (event) => {
      event.preventDefault();
      end(null);
    });
    document.body.append(dialog);
    change(first);
    dialog.showModal();
    search.focus();
  });
}
