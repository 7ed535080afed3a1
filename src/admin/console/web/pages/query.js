// SQL: tabs with an editor, parameters and results. Each tab is one session (lib/session.js).
import { can, failedWriteInWords, inWords, isAbort, sessionEvents } from "../lib/api.js";
import { ask, notify } from "../lib/dialog.js";
import { Editor } from "../lib/editor.js";
import { kConsequences, kStillRunning } from "../lib/effect.js";
import { el } from "../lib/el.js";
import { pickQuery, remember, saveQuery } from "../lib/history.js";
import { keep, recall } from "../lib/keep.js";
import { kParameterTypes, parameterValue } from "../lib/parameter.js";
import { planTree } from "../lib/plan.js";
import { inTime, ResultView } from "../lib/results.js";
import { loadSchema } from "../lib/schema.js";
import { Session } from "../lib/session.js";
import { onlyReads, parametersOf, split, statementAt, tokens } from "../lib/sql.js";

/**
 * @typedef {object} Tab  what is remembered
 * @property {number} id
 * @property {string} text
 * @property {Record<string, import("../lib/parameter.js").Typed>} parameters  by name; "1", "2" … for question marks
 *
 * @typedef {object} Live  what a tab has until the browser leaves the console
 * @property {Session} session
 * @property {HTMLElement | null} output  of the last run
 * @property {number} begun  when that began
 * @property {AbortController | null} stop  while it runs
 * @property {boolean} writes  that run may change something
 * @property {number} opened  when the transaction was first seen open
 *
 * @typedef {{text: string, offset: number | null}} Script  `offset`: in the editor; null: it comes from a button
 */

const kPatienceMs = 300; // before "Cancel" is offered
const kStatements = 500; // in one go; a dump is better loaded on the page "Backup"

const kCheckEverySeconds = 5;

/** By tab. Results and transactions stay while the user looks at another page. @type {Map<number, Live>} */
const lives = new Map();

/** @param {Tab} tab */
function liveOf({ id }) {
  const live = lives.get(id) ?? {
    session: new Session(),
    output: null,
    begun: 0,
    stop: null,
    writes: false,
    opened: 0,
  };
  lives.set(id, live);
  return live;
}

/**
 * The tabs of this window. They are read from storage only once: other windows overwrite it, and a tab must not change
 * or disappear under its transaction.
 * @type {{tabs: Tab[], current: number} | null}
 */
let workspace = null;

/** A reloaded window gets its own tabs back, and a new one starts with those that were edited last. */
function loadWorkspace() {
  workspace ??= {
    tabs: recall("tabs", recall("tabs", []), "sessionStorage"),
    current: recall("tab", recall("tab", 0), "sessionStorage"),
  };
  return workspace;
}

function saveWorkspace() {
  if (!workspace) return;
  for (const store of /** @type {const} */ (["sessionStorage", "localStorage"])) {
    keep("tabs", workspace.tabs, store);
    keep("tab", workspace.current, store);
  }
}

/** @param {Tab} tab */
const hasTransaction = (tab) => lives.get(tab.id)?.session.transaction === "open";

/** @param {number} id */
async function endTab(id) {
  const live = lives.get(id);
  if (!live) return;
  lives.delete(id);
  const { session, stop } = live;
  const running = stop !== null && live.writes;
  if (running) notify(`The script of the closed tab was already sent. ${kStillRunning}`, "warn");
  // Otherwise a COMMIT may have come first.
  const uncommitted = session.transaction === "open" && !session.uncertain && !running;
  stop?.abort();
  await session.close().catch(() => {}); // reported below
  if (session.transaction === "open")
    notify("The transaction of the closed tab could not be rolled back. It may stay open until its timeout.", "warn");
  else if (uncommitted) notify("The transaction of the closed tab was rolled back.");
}

sessionEvents.addEventListener("user", () => {
  // The server has ended the transactions of the previous user, or will when their time is up.
  for (const live of lives.values()) live.stop?.abort();
  lives.clear();
  workspace = null;
});
window.addEventListener("beforeunload", (event) => {
  if ([...lives.values()].some((live) => live.session.transaction === "open")) event.preventDefault(); // the browser asks
});
// Also fires when the user switches to another database. Nobody could end these transactions afterward.
window.addEventListener("pagehide", () => {
  for (const live of lives.values()) live.session.abandon();
});

/** A run may end after the user has left the page and come back. @type {QueryPage | null} */
let shown = null;

/** @param {import("../app.js").View} view */
export function show(view) {
  shown = new QueryPage(view);
}

class QueryPage {
  /** @param {import("../app.js").View} view */
  constructor(view) {
    this.view = view;
    this.workspace = loadWorkspace();
    this.tabs = this.workspace.tabs;
    /** @type {Tab} */
    this.current = this.#firstTab();
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    this.offering = undefined;
    this.seconds = 0;

    this.tabList = el("div", { class: "tabs", role: "tablist", "aria-label": "Queries" });
    this.parameters = el("div", { class: "fields parameters", hidden: true });
    this.output = el("div", { class: "output" });
    this.editor = new Editor({ label: "SQL", onchange: () => this.#changed(), onselect: () => this.#nameButtons() });
    this.options = new Options();
    const button = (/** @type {string} */ text, /** @type {string} */ title, /** @type {() => void} */ onclick) =>
      el("button", { type: "button", text, title, onclick });
    this.all = button("Run", "Ctrl+Enter", () => this.#start("all"));
    this.all.className = "primary run";
    this.one = button("Run statement", "Run the statement at the cursor (Alt+Enter)", () => this.#start("one"));
    this.explain = button("Explain", "Show the query plan of the statement at the cursor", () => this.#start("plan"));
    this.cancel = button("Cancel", "Stop waiting for the result", () => liveOf(this.current).stop?.abort());
    this.cancel.className = "danger run";

    this.begin = button("BEGIN", "Opens a transaction that stays open from one run to the next", () =>
      this.#send("BEGIN"),
    );
    this.held = el("div", { class: "held", role: "status", hidden: true });
    this.elsewhere = el("p", {
      class: "hint elsewhere",
      role: "status",
      hidden: true,
      text: "Another tab (●) has an open transaction. Statements in this tab run outside of it, and may have to wait for it.",
    });
    this.heldTime = el("span", { class: "muted" });

    view.actions.append(
      button("History", "Queries run in this browser", () => this.#pick("history")),
      button("Saved", "Queries saved in this browser", () => this.#pick("saved")),
      button("Save", "Save this query", () => this.#save()),
    );
    const fresh = el("button", {
      type: "button",
      class: "plain",
      "aria-label": "New query",
      title: "New query",
      text: "+",
      onclick: () => this.#open(this.#add("")),
    });
    const panel = el(
      "div",
      { class: "panel query" },
      el("div", { class: "tab-line" }, this.tabList, fresh),
      this.editor.element,
      this.parameters,
      el("div", { class: "toolbar" }, this.all, this.cancel, this.one, this.explain, this.begin, this.options.element),
      this.held,
      this.elsewhere,
    );
    // Before the editor sees the key.
    panel.addEventListener("keydown", (event) => this.#key(event), true);
    view.root.append(panel, this.output);
    this.#open(this.current);
    const timer = setInterval(() => this.#watchTransaction(), 1000);
    view.signal.addEventListener("abort", () => clearInterval(timer));
    // The editor works without names to offer as well.
    if (can("query") || can("read"))
      loadSchema({ signal: view.signal }).then(
        (tables) => this.editor.offer(tables),
        () => {},
      );
  }

  /** A link (`#/query?sql=…`) opens a tab of its own, once. */
  #firstTab() {
    const linked = this.view.query.get("sql");
    if (linked !== null) this.view.setQuery({});
    const wanted =
      linked === null
        ? this.tabs.find((tab) => tab.id === this.workspace.current)
        : this.tabs.find((tab) => tab.text === linked);
    return wanted ?? (linked === null ? this.tabs[0] : undefined) ?? this.#add(linked ?? "");
  }

  /** @param {string} text */
  #add(text) {
    const empty = this.tabs.find((tab) => !tab.text.trim());
    if (empty) {
      empty.text = text;
      return empty;
    }
    const tab = { id: Math.max(0, ...this.tabs.map((one) => one.id)) + 1, text, parameters: {} };
    this.tabs.push(tab);
    return tab;
  }

  /** @param {Tab} tab */
  #open(tab) {
    this.current = tab;
    this.workspace.current = tab.id;
    this.editor.value = tab.text;
    this.#changed();
    this.#drawTabs();
    this.#showRun();
    this.editor.focus();
  }

  /** @param {Tab} tab */
  #close(tab) {
    endTab(tab.id);
    // What was typed can be found again.
    if (tab.text.trim()) remember({ text: tab.text, at: Date.now() });
    const at = this.tabs.indexOf(tab);
    this.tabs.splice(at, 1);
    this.#open(this.tabs[Math.min(at, this.tabs.length - 1)] ?? this.#add(""));
  }

  #drawTabs() {
    const draw = (/** @type {Tab} */ tab) => {
      const selected = tab === this.current;
      const title = tab.text.trim().replace(/\s+/g, " ").slice(0, 28) || "New query";
      const button = el("button", {
        type: "button",
        role: "tab",
        "aria-selected": String(selected),
        tabIndex: selected ? 0 : -1,
        text: hasTransaction(tab) ? `● ${title}` : title,
        title: "Press Delete to close this tab",
        onclick: () => this.#open(tab),
      });
      button.addEventListener("keydown", (event) => {
        const step = event.key === "ArrowRight" ? 1 : event.key === "ArrowLeft" ? -1 : 0;
        if (event.key === "Delete") this.#close(tab);
        if (step === 0) return;
        this.#open(/** @type {Tab} */ (this.tabs.at((this.tabs.indexOf(tab) + step) % this.tabs.length)));
        /** @type {HTMLElement | null} */ (this.tabList.querySelector('[aria-selected="true"]'))?.focus();
      });
      return button;
    };
    this.tabList.replaceChildren(...this.tabs.map(draw));
    const selected = /** @type {HTMLElement | null} */ (this.tabList.querySelector('[aria-selected="true"]'));
    if (selected) this.tabList.scrollLeft = selected.offsetLeft - this.tabList.offsetLeft;
    const close = el("button", {
      type: "button",
      class: "plain close",
      "aria-label": "Close this query",
      title: "Close this query",
      text: "×",
      onclick: () => this.#close(this.current),
    });
    this.tabList.parentElement?.querySelector(".close")?.remove();
    if (this.tabs.length > 1 || this.current.text) this.tabList.after(close);
  }

  #changed() {
    const title = this.current.text.slice(0, 60);
    this.current.text = this.editor.value;
    saveWorkspace();
    if (title !== this.current.text.slice(0, 60)) this.#drawTabs();
    this.#drawParameters();
    this.#nameButtons();
  }

  #nameButtons() {
    const { begin, end } = this.editor.selection;
    this.all.textContent = begin === end ? "Run" : "Run selection";
  }

  /** A field for each parameter in the text. */
  #drawParameters() {
    const { names, positional } = parametersOf(this.current.text);
    const all = [...Array.from({ length: positional }, (_, i) => String(i + 1)), ...names];
    this.parameters.hidden = all.length === 0;
    if (this.parameters.dataset.names === JSON.stringify([this.current.id, all])) return;
    this.parameters.dataset.names = JSON.stringify([this.current.id, all]);
    this.parameters.replaceChildren(
      ...all.map((name) => {
        const value = this.current.parameters[name] ?? { type: "auto", text: "" };
        this.current.parameters[name] = value;
        const label = /^\d/.test(name) ? `Parameter ${name}` : `:${name}`;
        const text = el("input", { type: "text", value: value.text, "aria-label": label, spellcheck: false });
        const type = el(
          "select",
          { "aria-label": `Type of ${label}` },
          ...Object.entries(kParameterTypes).map(([key, title]) => el("option", { value: key, text: title })),
        );
        type.value = value.type;
        text.disabled = value.type === "null";
        text.addEventListener("input", () => {
          value.text = text.value;
          saveWorkspace();
        });
        type.addEventListener("change", () => {
          value.type = type.value;
          text.disabled = type.value === "null";
          saveWorkspace();
        });
        return el("div", { class: "field" }, el("span", { text: label }), el("div", { class: "joined" }, text, type));
      }),
    );
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey || event.altKey)) return;
    event.preventDefault();
    event.stopPropagation();
    this.#start(event.altKey ? "one" : "all");
  }

  /** @param {"all" | "one" | "plan"} what */
  async #start(what) {
    const tab = this.current;
    if (liveOf(tab).stop) return;
    let { begin, end } = this.editor.selection;
    if (begin === end)
      ({ begin, end } =
        what === "all" ? { begin: 0, end: tab.text.length } : (statementAt(tab.text, begin) ?? { begin, end }));
    const script = { text: tab.text.slice(begin, end), offset: begin };
    const { length } = split(script.text);
    if (length === 0) return notify("There is no statement to run.", "bad");
    if (length > kStatements)
      return notify(`${length} statements are too many for the Query page. Load the file on the Backup page.`, "bad");
    if (what === "plan") await this.#plan(tab, script).catch((error) => notify(inWords(error), "bad"));
    else await this.#run(tab, script);
  }

  /** @param {Tab} tab @param {Script} script */
  async #run(tab, script) {
    const live = liveOf(tab);
    const { session } = live;
    const options = this.options.read();
    options.transaction &&= script.offset !== null && session.transaction === "none";
    const stop = new AbortController();
    const begun = Date.now();
    const summary = el("p", { class: "took muted", role: "status", text: "Running…" });
    const ticking = setInterval(() => {
      summary.textContent = `Running for ${Math.round((Date.now() - begun) / 1000)} s…`;
    }, 1000);
    const statements = split(script.text);
    const output = el("div", { class: `results${statements.length === 1 ? " single" : ""}` }, summary);
    const writes = !onlyReads(script.text);
    Object.assign(live, { output, begun, stop, writes, ...(session.transaction === "none" && { opened: begun }) });
    this.#showRun();
    /** @type {ResultView[]} */
    const views = [];
    const viewOf = (/** @type {number} */ i) => {
      views[i] ??= new ResultView(String(i + 1));
      return views[i];
    };
    let drawn = 0;
    let failed = true;
    try {
      const done = await session.run(script.text, {
        ...options,
        parameter: parametersFor(tab, script),
        signal: stop.signal,
        onrows(result, number) {
          // The first rows at once, then as often as the eye follows.
          if (performance.now() - drawn < 200) return;
          drawn = performance.now();
          viewOf(number).update(result, false);
          if (!viewOf(number).element.isConnected) output.append(viewOf(number).element);
        },
      });
      done.results.forEach((result, i) =>
        viewOf(i).finish(this.#describe(tab, script, result, options, done.stateless), result),
      );
      output.replaceChildren(summary, ...done.results.map((_, i) => viewOf(i).element));
      summary.textContent = sayTimes(done);
      failed = done.results.some((result) => result.error !== undefined);
      const effect = sayEffect(done, session);
      if (effect) summary.after(el("p", { class: "hint", role: "alert", text: effect }));
    } catch (error) {
      output.replaceChildren(el("p", { class: "error", role: "alert", text: sayFailure(error, writes) }));
    }
    clearInterval(ticking);
    live.stop = null;
    if (lives.get(tab.id) !== live) return; // the tab was closed, or another user has logged in
    remember({ text: script.text.trim(), at: begun, seconds: (Date.now() - begun) / 1000, ...(failed && { failed }) });
    if (!shown) return;
    shown.#drawTabs();
    shown.#showRun();
  }

  /**
   * @param {Tab} tab @param {Script} script @param {import("../lib/session.js").Outcome["results"][0]} result
   * @param {import("../lib/db.js").RunOptions} options @param {boolean} stateless
   * @returns {import("../lib/results.js").Asked}
   */
  #describe(tab, { offset }, result, options, stateless) {
    const { text, begin, end, statement } = result;
    const { session } = liveOf(tab);
    /** @type {import("../lib/results.js").Asked} */
    const asked = { text };
    if (offset !== null) asked.reveal = () => shown?.editor.select(offset + begin, offset + end);
    if (onlyReads(text))
      asked.again = (more) => session.repeat(statement, { ...options, ...more, transaction: false, maxRows: 0 });
    if (!stateless && changesSetting(result))
      asked.note =
        "The setting applies only to this tab, until the page is reloaded. Other tabs and clients are not affected.";
    return asked;
  }

  /** One statement of a button. @param {string} text */
  #send(text) {
    this.#run(this.current, { text, offset: null });
  }

  /** Whether a transaction is open or aborted, and how to end it. */
  #drawTransaction() {
    const { session, stop } = liveOf(this.current);
    const none = session.transaction === "none";
    this.begin.hidden = !none || !can("execute");
    this.options.inTransaction(!none);
    this.held.hidden = none;
    this.elsewhere.hidden = !this.tabs.some((tab) => tab !== this.current && hasTransaction(tab));
    if (none) return;
    const end = (/** @type {string} */ text, /** @type {string} */ title, /** @type {string} */ kind) =>
      el("button", {
        type: "button",
        class: kind,
        text,
        title,
        disabled: Boolean(stop),
        onclick: () => this.#send(text),
      });
    if (session.uncertain) {
      this.held.replaceChildren(
        el("span", { class: "badge bad", text: "Outcome unknown" }),
        el("span", {
          text: "It is unknown how much of the last run took effect. If it had a COMMIT, send that again to find out.",
        }),
        end("COMMIT", "Commits the transaction, or reports that it has ended", ""),
        end("ROLLBACK", "Rolls the transaction back, unless it is already committed", ""),
      );
      return;
    }
    if (session.transaction === "aborted") {
      this.held.replaceChildren(
        el("span", { class: "badge bad", text: "Transaction aborted" }),
        el("span", { text: session.reason }),
        end("ROLLBACK", "Ends the transaction, so that this tab can run statements again", "primary"),
      );
      return;
    }
    this.#sayHeldTime();
    this.held.replaceChildren(
      el("span", { class: "badge warn", text: "Transaction open" }),
      this.heldTime,
      end("COMMIT", "Commits the transaction", "primary"),
      end("ROLLBACK", "Discards the transaction's changes", ""),
      el("span", {
        class: "muted",
        text: "Statements in this tab run in the transaction. Other clients see the changes after COMMIT, and other writers may have to wait.",
      }),
    );
  }

  #sayHeldTime() {
    const seconds = Math.round((Date.now() - liveOf(this.current).opened) / 1000);
    this.heldTime.textContent = `for ${seconds} s`;
  }

  /** Nodes abort transactions that take too long: the page says so when it happens. */
  async #watchTransaction() {
    this.#sayHeldTime();
    if (++this.seconds % kCheckEverySeconds !== 0 || document.hidden) return;
    for (const tab of this.tabs.filter(hasTransaction)) {
      const { session, stop } = liveOf(tab);
      if (!stop) await session.check().catch(() => {}); // the next run reports what is wrong
      if (hasTransaction(tab)) continue;
      this.#drawTabs();
      this.#drawTransaction();
    }
  }

  /** @param {Tab} tab @param {Script} script */
  async #plan(tab, script) {
    const live = liveOf(tab);
    const asked = split(script.text);
    const explained = asked.map((one) => `EXPLAIN QUERY PLAN ${one.text}`).join("\n");
    const { results } = await live.session.run(explained, { parameter: parametersFor(tab, script) });
    const output = el("div", { class: "results" });
    results.forEach((result, i) => {
      const title = el("code", { class: "result-title", text: asked[i]?.text.replace(/\s+/g, " ").slice(0, 300) });
      const body =
        result.error === undefined
          ? planTree(result.rows)
          : el("p", { class: "error", role: "alert", text: result.error });
      const nothing =
        result.error === undefined &&
        result.rows.length === 0 &&
        el("p", { class: "muted", text: "This statement has no query plan." });
      output.append(
        el(
          "section",
          { class: "result" },
          el("header", {}, el("span", { class: "badge", text: "plan" }), title),
          nothing || body,
        ),
      );
    });
    live.output = output;
    this.#showRun();
  }

  /** The results of the current tab, and whether it is busy. */
  #showRun() {
    const own = liveOf(this.current);
    const busy = Boolean(own.stop);
    for (const button of [this.all, this.one, this.explain, this.begin]) button.disabled = busy;
    clearTimeout(this.offering);
    const offer = (/** @type {boolean} */ stop) => {
      const [offered, gone] = stop ? [this.cancel, this.all] : [this.all, this.cancel];
      const focused = document.activeElement === gone;
      offered.hidden = false;
      gone.hidden = true;
      if (focused) offered.focus();
    };
    if (busy && Date.now() - own.begun < kPatienceMs) this.offering = setTimeout(() => offer(true), kPatienceMs);
    else offer(busy);
    this.#drawTransaction();
    const hint = el("div", { class: "state" });
    hint.append(
      el("p", {
        text: "Results appear here. Ctrl+Enter runs the whole script, Alt+Enter the statement at the cursor.",
      }),
    );
    this.output.replaceChildren(own.output ?? hint);
  }

  /** @param {"history" | "saved"} which */
  async #pick(which) {
    const entry = await pickQuery(which);
    if (entry) this.#open(this.tabs.find((tab) => tab.text === entry.text) ?? this.#add(entry.text));
  }

  async #save() {
    const { text } = this.current;
    if (!text.trim()) return notify("There is nothing to save.", "bad");
    const name = el("input", { type: "text", required: true, maxLength: 100 });
    const run = async () => {
      if (!name.value.trim()) throw new Error("Enter a name.");
      if (!saveQuery(name.value.trim(), text)) throw new Error("The browser's storage is full or disabled.");
    };
    const body = [
      el("label", { class: "field" }, el("span", { text: "Name" }), name),
      el("p", { class: "muted", text: "The query is stored in this browser." }),
    ];
    if (await ask({ title: "Save the query", body, action: "Save", run })) notify("Saved");
  }
}

/** How statements are run; remembered. */
class Options {
  constructor() {
    const saved = recall("options", { transaction: false, level: "weak", freshness: "", rows: "1000", limit: "30s" });
    this.transaction = el("input", { type: "checkbox", checked: saved.transaction });
    this.level = select(saved.level, {
      weak: "weak",
      linearizable: "linearizable",
      strong: "strong",
      auto: "auto",
      none: "none (this node)",
    });
    this.freshness = el("input", {
      type: "text",
      class: "short",
      value: saved.freshness,
      placeholder: "any age",
      title: "Maximum staleness, such as 1s or 500ms",
    });
    this.rows = select(saved.rows, { 1000: "1,000", 10000: "10,000", 100000: "100,000", 0: "all" });
    this.limit = select(saved.limit, { "5s": "5 s", "30s": "30 s", "5m": "5 min", "": "none" });
    const field = (/** @type {string} */ text, /** @type {HTMLElement} */ input) =>
      el("label", { class: "field" }, el("span", { text }), input);
    const age = field("Freshness", this.freshness);
    const update = () => {
      age.hidden = !["none", "auto"].includes(this.level.value);
    };
    update();
    this.element = el(
      "div",
      { class: "fields options" },
      can("execute") &&
        el(
          "label",
          { class: "check", title: "All statements take effect, or none" },
          this.transaction,
          "Single transaction",
        ),
      field("Consistency", this.level),
      age,
      field("Rows", this.rows),
      field("Time limit", this.limit),
    );
    this.element.addEventListener("change", () => {
      update();
      const { transaction, level, freshness, rows, limit } = this;
      keep("options", {
        transaction: transaction.checked,
        level: level.value,
        freshness: freshness.value.trim(),
        rows: rows.value,
        limit: limit.value,
      });
    });
  }

  /** What doesn't count while a transaction is open. @param {boolean} open */
  inTransaction(open) {
    this.transaction.disabled = this.level.disabled = open;
  }

  /** @returns {import("../lib/db.js").RunOptions} */
  read() {
    return {
      transaction: this.transaction.checked && can("execute"),
      level: this.level.value,
      freshness: this.freshness.value.trim(),
      maxRows: Number(this.rows.value),
      timeLimit: this.limit.value,
    };
  }
}

/** @param {string} value @param {Record<string, string>} choices */
function select(value, choices) {
  const input = el("select", {}, ...Object.entries(choices).map(([key, text]) => el("option", { value: key, text })));
  input.value = value;
  return input;
}

/** Question marks count through the whole text of the tab. @param {Tab} tab @param {Script} script */
function parametersFor(tab, { offset }) {
  const before = parametersOf(tab.text.slice(0, offset ?? 0)).positional;
  return (/** @type {string | number} */ name) => {
    const [key, label] = typeof name === "number" ? [before + name, `Parameter ${before + name}`] : [name, `:${name}`];
    return parameterValue(tab.parameters[key] ?? { type: "null", text: "" }, label);
  };
}

/** A PRAGMA with a value that is not stored in the database. @param {import("../lib/session.js").Outcome["results"][0]} result */
function changesSetting({ text, columns, error }) {
  const words = Array.from(tokens(text), (token) => token.text.toLowerCase());
  if (words[0] !== "pragma" || error !== undefined) return false;
  if (words.includes("edition")) return false;
  if (words.some((word) => /(user|schema)_version|application_id|incremental_vacuum|optimize/.test(word))) return false;
  return words.includes("=") || (words.includes("(") && !columns);
}

/** A run that has no results. @param {unknown} error @param {boolean} writes */
function sayFailure(error, writes) {
  if (isAbort(error)) return writes ? `Stopped waiting for the script. ${kStillRunning}` : "Canceled.";
  return writes ? failedWriteInWords(error) : inWords(error);
}

/** What an error did to the script and its transaction. @param {import("../lib/session.js").Outcome} done @param {Session} session */
function sayEffect({ results, rolledBack, skipped, stateless }, { transaction }) {
  const last = results.at(-1);
  if (stateless && results.some(({ text }) => !onlyReads(text)))
    return "Sessions are not available, because a node runs an older version or the console is read-only. The script ran as one statement with one result: an error stops it and rolls its transaction back, and settings and transactions end with the run.";
  if (stateless || last?.error === undefined) return "";
  if (last.effect === "unknown")
    return "It is unknown whether this statement and the writes directly after it took effect. Check before you run them again.";
  return [
    last.effect === "committed" && !onlyReads(last.text) && kConsequences.committed,
    skipped &&
      `The script stopped at statement ${results.length} (${last.error}); the statements after it were not run.`,
    rolledBack && "The transaction was rolled back: none of its changes were kept.",
    transaction === "open" && "The transaction is still open, with the changes made before the error.",
  ]
    .filter(Boolean)
    .join(" ");
}

/** Where the time went. @param {import("../lib/session.js").Outcome} done */
function sayTimes({ took, time = 0, results }) {
  const sql = results.reduce((sum, result) => sum + (result.time ?? 0), 0);
  const parts = [
    `SQL ${inTime(sql)}`,
    `waiting ${inTime(Math.max(time - sql, 0))}`,
    `network ${inTime(Math.max(took - time, 0))}`,
  ];
  return `${inTime(took)}: ${parts.join(", ")}.`;
}
