// Which statements take the time of the cluster, which run now, and which transactions are open.
import { ApiError, api, can, inWords, isAbort } from "../lib/api.js";
import { isOwn } from "../lib/db.js";
import { notify } from "../lib/dialog.js";
import { el, setText } from "../lib/el.js";
import { clock, dateTime } from "../lib/format.js";
import { inTime } from "../lib/results.js";
import { slowPanel } from "../lib/slow.js";

/**
 * @typedef {object} Use  of one text on all nodes
 * @property {string} sql
 * @property {number} calls
 * @property {number} errors
 * @property {number} total_us
 * @property {number} mean_us
 * @property {number} max_us
 * @property {number} p95_us
 * @property {number} rows
 *
 * @typedef {object} Running  a statement, or a transaction with its current or last one
 * @property {string} id
 * @property {string} node
 * @property {string} [user]
 * @property {string} sql
 * @property {string} state
 * @property {number} elapsed_ms
 * @property {string} [waits_for]
 * @property {number} [index]
 * @property {boolean} [can_cancel]
 * @property {string} [cannot_cancel]
 * @property {boolean} [write_lock]
 *
 * @typedef {{id: string, error?: string, warning?: string, omitted?: number}} Member
 * @typedef {{statements: Running[], transactions: Running[], nodes: Member[]}} Activity
 * @typedef {{since: number, statements: Use[]}} Top
 */

const kTimeoutMs = 10_000;
const kMomentMs = 100; // what ends sooner would only flicker

/** @type {Record<string, {title: string, of: (use: Use) => number, show: (value: number) => string}>} */
const kColumns = {
  total: { title: "Total", of: (use) => use.total_us, show: (us) => inTime(us / 1e6) },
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
  /** @returns {Promise<[Activity, Top]>} */
  const load = () => {
    const options = { signal: view.signal, timeout: kTimeoutMs };
    return Promise.all([api.get("../activity", options), api.get("../activity/top", options)]);
  };
  let [activity, top] = await load();

  const running = new Lines("No long-running statements.", (one) => cancel(one));
  const transactions = new Lines("No transaction is open.", (one) => cancel(one));
  const uses = el("tbody");
  const since = el("p", { class: "muted" });
  const incomplete = el("p", { class: "muted", role: "status" });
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
  const panel = (/** @type {string} */ title, /** @type {string} */ first, /** @type {Lines} */ lines) =>
    el(
      "section",
      { class: "panel running", "aria-label": title },
      el("header", {}, el("h2", { text: title })),
      table(
        [first, "Node", "User", "State", "Duration", ""].map((text) =>
          el("th", { text, class: text === "Duration" ? "n" : "" }),
        ),
        lines.body,
      ),
    );
  view.actions.append(
    search,
    el(
      "label",
      { class: "check", title: "The queries with which the console reads schemas and rows" },
      own,
      "Console queries",
    ),
  );
  view.root.append(
    lost,
    incomplete,
    panel("Running now", "Statement", running),
    panel("Open transactions", "Latest statement", transactions),
    slowPanel(view.signal, open, gaps),
    el(
      "section",
      { class: "panel", "aria-label": "Slow and frequent" },
      el("header", {}, el("h2", { text: "Slow and frequent" }), since),
      table([el("th", { text: "Statement" }), ...heads], uses),
    ),
  );

  const drawRunning = () => {
    running.draw(activity.statements.filter((one) => one.elapsed_ms >= kMomentMs));
    transactions.draw(activity.transactions);
    setText(incomplete, activity.nodes.flatMap(gaps).join(" "));
    incomplete.hidden = !incomplete.textContent;
  };
  const drawUses = () => {
    const words = search.value.toLowerCase().split(/\s+/);
    const column = /** @type {(typeof kColumns)[string]} */ (kColumns[order]);
    const all = top.statements.filter((use) => own.checked || !isOwn(use.sql));
    const found = all.filter((use) => words.every((word) => use.sql.toLowerCase().includes(word)));
    found.sort((a, b) => column.of(b) - column.of(a));
    for (const head of heads) {
      if (head.dataset.key === order) head.setAttribute("aria-sort", "descending");
      else head.removeAttribute("aria-sort");
    }
    const rows = found.slice(0, 200).map((use) =>
      el(
        "tr",
        {},
        el("td", {}, open(use.sql)),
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
            text: all.length > 0 ? "No statement matches." : "No statement has been run yet.",
          }),
        ),
      );
    uses.replaceChildren(...rows);
    since.textContent = top.since ? `since ${dateTime(top.since)}, without values` : "";
  };
  const cancel = async (/** @type {Running} */ one) => {
    try {
      await api.post("../activity/cancel", { id: one.id });
      notify("Canceled");
    } catch (error) {
      const ended = error instanceof ApiError && error.status === 404;
      const state = ended ? "It has already ended, and may have taken effect" : "It may still be running";
      notify(`${state}: ${inWords(error)}`, "bad");
    }
    await update();
  };
  const update = async () => {
    try {
      [activity, top] = await load();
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

/** @param {string} text @param {string} [shown] */
function open(text, shown = text) {
  const href = `#/query?${new URLSearchParams({ sql: text })}`;
  return el("a", { href, class: "sql", title: text, text: shown.slice(0, 400) });
}

/** What the lists lack of this node. @param {Member} node */
function gaps({ id, error, warning, omitted }) {
  if (error) return [`Node ${id} is missing: ${error}.`];
  return [warning && `Node ${id}: ${warning}.`, omitted && `Node ${id} has ${omitted} more.`].filter(Boolean);
}

/** @param {Running} one */
function stateOf(one) {
  if (one.waits_for) return `waiting for ${one.waits_for.replace("_", " ")}`;
  if (one.index) return `applying entry ${one.index}`;
  return one.write_lock ? `${one.state}, holds write lock` : one.state;
}

/** Rows of statements or transactions. A row stays while its ID does, so that no button moves under the mouse. */
class Lines {
  body = el("tbody");
  /** @type {Map<string, HTMLElement>} */
  #lines = new Map();
  #none;
  #cancel;

  /** @param {string} none  shown when there is no row @param {(one: Running) => void} cancel */
  constructor(none, cancel) {
    this.#none = el("tr", {}, el("td", { class: "muted", colSpan: 6, text: none }));
    this.#cancel = cancel;
  }

  /** @param {Running[]} all */
  draw(all) {
    const lines = new Map(all.map((one) => [one.id, this.#update(this.#lines.get(one.id) ?? this.#line(one), one)]));
    const same = lines.size === this.#lines.size && [...lines.keys()].every((id) => this.#lines.has(id));
    if (!same || lines.size === 0) this.body.replaceChildren(...(lines.size > 0 ? lines.values() : [this.#none]));
    this.#lines = lines;
  }

  /** @param {Running} one */
  #line(one) {
    const button = el("button", { type: "button", class: "danger", text: "Cancel", onclick: () => this.#cancel(one) });
    return el(
      "tr",
      {},
      el("td"),
      el("td", { text: one.node }),
      el("td", { text: one.user ?? "–" }),
      el("td"),
      el("td", { class: "n" }),
      el("td", {}, can("execute") && button),
    );
  }

  /** @param {HTMLElement} line @param {Running} one */
  #update(line, one) {
    const [sql, , , state, time] = line.children;
    if (sql.querySelector("a")?.title !== one.sql) sql.replaceChildren(one.sql ? open(one.sql) : "–");
    setText(state, stateOf(one));
    setText(time, inTime(one.elapsed_ms / 1000));
    const button = line.querySelector("button");
    if (button) Object.assign(button, { disabled: one.can_cancel === false, title: one.cannot_cancel ?? "" });
    return line;
  }
}
