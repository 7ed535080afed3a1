// Which statements take the time of the cluster, and which run now.
import { api, can, inWords, isAbort } from "../lib/api.js";
import { isOwn } from "../lib/db.js";
import { notify } from "../lib/dialog.js";
import { el, setText } from "../lib/el.js";
import { clock } from "../lib/format.js";
import { inTime } from "../lib/results.js";

/**
 * @typedef {object} Use  of one text on one node
 * @property {string} text
 * @property {string} kind
 * @property {number} calls
 * @property {number} errors
 * @property {number} mean_us
 * @property {number} max_us
 * @property {number} p95_us
 * @property {number} rows
 * @property {string} node
 *
 * @typedef {{id: string, node: string, text: string, since_ms: number, user?: string, can_cancel?: boolean}} Running
 */

const kTimeoutMs = 10_000;
const kMomentMs = 100; // what ends sooner would only flicker

/** @type {Record<string, {title: string, of: (use: Use) => number, show: (value: number) => string}>} */
const kColumns = {
  total: { title: "Total", of: (use) => use.mean_us * use.calls, show: (us) => inTime(us / 1e6) },
  calls: { title: "Calls", of: (use) => use.calls, show: (n) => n.toLocaleString("en") },
  mean: { title: "Mean", of: (use) => use.mean_us, show: (us) => inTime(us / 1e6) },
  p95: { title: "95 %", of: (use) => use.p95_us, show: (us) => inTime(us / 1e6) },
  max: { title: "Longest", of: (use) => use.max_us, show: (us) => inTime(us / 1e6) },
  rows: { title: "Rows", of: (use) => use.rows, show: (n) => n.toLocaleString("en") },
  errors: { title: "Errors", of: (use) => use.errors, show: (n) => n.toLocaleString("en") },
};

/** @param {import("../app.js").View} view */
export async function show(view) {
  let order = view.query.get("sort") ?? "total";
  if (!(order in kColumns)) order = "total";
  /** @type {{since: number, statements: Use[], running: Running[]}} */
  let state = await api.get("api/statements", { signal: view.signal });

  const running = el("tbody");
  const uses = el("tbody");
  const since = el("p", { class: "muted" });
  const logged = el("p", {
    class: "muted",
    hidden: true,
    text: "What is in the log can't be cancelled: all nodes carry it out, so that they stay the same. It ends by itself, or with an error.",
  });
  const search = el("input", {
    type: "search",
    placeholder: "Search",
    "aria-label": "Search statements",
    spellcheck: false,
    oninput: () => drawUses(),
  });
  const own = el("input", { type: "checkbox", onchange: () => drawUses() });
  const lost = el("p", { class: "error", role: "alert", hidden: true });
  let heard = Date.now();
  const heads = Object.entries(kColumns).map(([key, { title }]) => {
    const sort = () => {
      order = key;
      view.setQuery({ sort: key });
      drawUses();
    };
    return el(
      "th",
      { class: "n", dataset: { key } },
      el("button", { type: "button", class: "plain", text: title, onclick: sort }),
    );
  });
  const table = (/** @type {HTMLElement[]} */ head, /** @type {HTMLElement} */ body) =>
    el(
      "div",
      { class: "scroll", tabIndex: 0 },
      el("table", { class: "statements" }, el("thead", {}, el("tr", {}, head)), body),
    );
  view.actions.append(
    search,
    el(
      "label",
      { class: "check", title: "The queries with which the console reads schemas and rows" },
      own,
      "Console's own",
    ),
  );
  view.root.append(
    lost,
    el(
      "section",
      { class: "panel", "aria-label": "Running now" },
      el("header", {}, el("h2", { text: "Running now" })),
      table(
        ["Statement", "Node", "User", "For", ""].map((text) => el("th", { text, class: text === "For" ? "n" : "" })),
        running,
      ),
      logged,
    ),
    el(
      "section",
      { class: "panel", "aria-label": "Slow and frequent" },
      el("header", {}, el("h2", { text: "Slow and frequent" }), since),
      table([el("th", { text: "Statement" }), ...heads], uses),
    ),
  );
  const open = (/** @type {string} */ text) =>
    el("a", {
      href: `#/query?${new URLSearchParams({ sql: text })}`,
      class: "sql",
      title: text,
      text: text.replace(/\s+/g, " ").slice(0, 400),
    });

  /** Lines stay while their statement runs, so that a button doesn't go under the mouse. @type {Map<string, HTMLElement>} */
  let lines = new Map();
  const lineOf = (/** @type {Running} */ one) =>
    el(
      "tr",
      {},
      el("td", {}, open(one.text)),
      el("td", { text: one.node }),
      el("td", { text: one.user ?? "–" }),
      el("td", { class: "n for" }),
      el(
        "td",
        {},
        one.can_cancel === false
          ? el("span", { class: "muted", text: "in the log" })
          : can("execute") &&
              el("button", { type: "button", class: "danger", text: "Cancel", onclick: () => cancel(one) }),
      ),
    );
  const none = el("tr", {}, el("td", { class: "muted", colSpan: 5, text: "Nothing that takes longer than a moment." }));
  const drawRunning = () => {
    const long = state.running.filter((one) => one.since_ms >= kMomentMs);
    const now = new Map(long.map((one) => [one.id, lines.get(one.id) ?? lineOf(one)]));
    for (const { id, since_ms } of long) {
      const time = now.get(id)?.querySelector(".for");
      if (time) setText(time, inTime(since_ms / 1000));
    }
    const same = now.size === lines.size && [...now.keys()].every((id) => lines.has(id));
    if (!same || now.size === 0) running.replaceChildren(...(now.size > 0 ? now.values() : [none]));
    lines = now;
    logged.hidden = long.every((one) => one.can_cancel !== false);
  };
  const drawUses = () => {
    const words = search.value.toLowerCase().split(/\s+/);
    const column = /** @type {(typeof kColumns)[string]} */ (kColumns[order]);
    const all = merge(state.statements).filter((use) => own.checked || !isOwn(use.text));
    const found = all.filter((use) => words.every((word) => use.text.toLowerCase().includes(word)));
    found.sort((a, b) => column.of(b) - column.of(a));
    for (const head of heads) {
      if (head.dataset.key === order) head.setAttribute("aria-sort", "descending");
      else head.removeAttribute("aria-sort");
    }
    const rows = found.slice(0, 200).map((use) =>
      el(
        "tr",
        {},
        el("td", {}, open(use.text)),
        Object.values(kColumns).map((one) => el("td", { class: "n", text: one.show(one.of(use)) })),
      ),
    );
    if (rows.length === 0)
      rows.push(
        el(
          "tr",
          {},
          el("td", {
            class: "muted",
            colSpan: 8,
            text: all.length > 0 ? "No statement has that in its text." : "No statement has been run yet.",
          }),
        ),
      );
    uses.replaceChildren(...rows);
    since.textContent = state.since ? `since ${new Date(state.since).toLocaleString()}, values left out` : "";
  };
  const cancel = async (/** @type {Running} */ one) => {
    try {
      await api.post("api/cancel", { id: one.id });
      notify("Cancelled");
    } catch (error) {
      notify(inWords(error), "bad");
    }
    await update();
  };
  const update = async () => {
    try {
      state = await api.get("api/statements", { signal: view.signal, timeout: kTimeoutMs });
      heard = Date.now();
      lost.hidden = true;
    } catch (error) {
      // The next round may succeed: what is shown stays.
      if (isAbort(error)) return;
      setText(lost, `No contact: these figures are from ${clock(heard)}. ${inWords(error)}`);
      lost.hidden = false;
    }
    drawRunning();
    // What somebody reads or is about to click doesn't jump away.
    if (!uses.matches(":hover") && !uses.contains(document.activeElement)) drawUses();
  };
  drawRunning();
  drawUses();
  const timer = setInterval(() => document.hidden || update(), 2000);
  view.signal.addEventListener("abort", () => clearInterval(timer));
}

/** One line for a text, whichever nodes ran it. @param {Use[]} all */
function merge(all) {
  /** @type {Map<string, Use>} */
  const texts = new Map();
  for (const use of all) {
    const one = texts.get(use.text);
    if (!one) {
      texts.set(use.text, { ...use });
      continue;
    }
    const calls = one.calls + use.calls;
    one.mean_us = (one.mean_us * one.calls + use.mean_us * use.calls) / Math.max(calls, 1);
    one.calls = calls;
    one.errors += use.errors;
    one.rows += use.rows;
    one.max_us = Math.max(one.max_us, use.max_us);
    one.p95_us = Math.max(one.p95_us, use.p95_us);
  }
  return [...texts.values()];
}
