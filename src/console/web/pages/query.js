// SQL: tabs with an editor, parameters and results.
import { can, inWords, isAbort } from "../lib/api.js";
import { run, stopReading } from "../lib/db.js";
import { ask, notify } from "../lib/dialog.js";
import { Editor } from "../lib/editor.js";
import { el } from "../lib/el.js";
import { giveUp, heldBy, isOver, keepHeld, whyOver } from "../lib/held.js";
import { pickQuery, remember, saveQuery } from "../lib/history.js";
import { keep, recall } from "../lib/keep.js";
import { kParameterTypes, parameterValue } from "../lib/parameter.js";
import { planTree } from "../lib/plan.js";
import { inTime, ResultView } from "../lib/results.js";
import { loadSchema } from "../lib/schema.js";
import { joinTransactions, leavesOpen } from "../lib/script.js";
import { parameterSlots, parametersOf, reads, split, statementAt } from "../lib/sql.js";

/** @typedef {import("../lib/sql.js").Statement} Place */
/**
 * @typedef {object} Tab  what is remembered
 * @property {number} id
 * @property {string} text
 * @property {Record<string, import("../lib/parameter.js").Typed>} parameters  by name; "1", "2" … for question marks
 *
 * @typedef {object} Run
 * @property {HTMLElement} output
 * @property {number} begun
 * @property {AbortController | null} stop  while it runs
 */

const kPatienceMs = 300; // before "Cancel" is offered
const kStatements = 500; // in one go; a dump is better loaded on the page "Backup"

/** Results stay, and go on coming, while the user looks at another page. @type {Map<number, Run>} */
const runs = new Map();

/** @param {import("../app.js").View} view */
export function show(view) {
  new QueryPage(view);
}

class QueryPage {
  /** @param {import("../app.js").View} view */
  constructor(view) {
    this.view = view;
    /** @type {Tab[]} */
    this.tabs = recall("tabs", []);
    /** @type {Tab} */
    this.current = this.#firstTab();
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    this.offering = undefined;

    this.tabList = el("div", { class: "tabs", role: "tablist", "aria-label": "Queries" });
    this.parameters = el("div", { class: "fields parameters", hidden: true });
    this.output = el("div", { class: "output" });
    this.editor = new Editor({ label: "SQL", onchange: () => this.#changed(), onselect: () => this.#nameButtons() });
    this.options = new Options();
    const button = (/** @type {string} */ text, /** @type {string} */ title, /** @type {() => void} */ onclick) =>
      el("button", { type: "button", text, title, onclick });
    this.all = button("Run", "Ctrl+Enter", () => this.#start("all"));
    this.all.className = "primary run";
    this.one = button("Run statement", "The one at the cursor (Alt+Enter)", () => this.#start("one"));
    this.explain = button("Explain", "How SQLite finds the rows of the statement at the cursor", () =>
      this.#start("plan"),
    );
    this.cancel = button("Cancel", "Stop waiting for it", () => runs.get(this.current.id)?.stop?.abort());
    this.cancel.className = "danger run";

    this.begin = button("BEGIN", "Opens a transaction that stays open from one run to the next", () =>
      this.#send("BEGIN"),
    );
    this.held = el("div", { class: "held", role: "status", hidden: true });
    this.heldTime = el("span", { class: "muted" });

    view.actions.append(
      button("History", "What was run in this browser", () => this.#pick("history")),
      button("Saved", "Queries with a name", () => this.#pick("saved")),
      button("Save", "Keep this query under a name", () => this.#save()),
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
    );
    // Before the editor sees the key.
    panel.addEventListener("keydown", (event) => this.#key(event), true);
    view.root.append(panel, this.output);
    this.#open(this.current);
    const timer = setInterval(() => this.#watchHeld(), 1000);
    view.signal.addEventListener("abort", () => clearInterval(timer));
    // The editor works without names to offer as well.
    if (can("query"))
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
        ? this.tabs.find((tab) => tab.id === recall("tab", 0))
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
    keep("tab", tab.id);
    this.editor.value = tab.text;
    this.#changed();
    this.#drawTabs();
    this.#showRun();
    this.editor.focus();
  }

  /** @param {Tab} tab */
  #close(tab) {
    runs.get(tab.id)?.stop?.abort();
    runs.delete(tab.id);
    giveUp(tab.id);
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
        text: title,
        title: "Delete closes it",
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
    keep("tabs", this.tabs);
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
        const label = /^\d/.test(name) ? `? number ${name}` : `:${name}`;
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
          keep("tabs", this.tabs);
        });
        type.addEventListener("change", () => {
          value.type = type.value;
          text.disabled = type.value === "null";
          keep("tabs", this.tabs);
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
    if (runs.get(tab.id)?.stop) return;
    const { begin, end } = this.editor.selection;
    /** @type {Place[]} */
    let places = [];
    if (begin !== end) {
      places = split(tab.text.slice(begin, end)).map((one) => ({
        text: one.text,
        begin: one.begin + begin,
        end: one.end + begin,
      }));
    } else if (what === "all") {
      places = split(tab.text);
    } else {
      places = [statementAt(tab.text, begin)].filter((place) => place !== undefined);
    }
    if (places.length === 0) return notify("There is no statement to run.", "bad");
    if (places.length > kStatements)
      return notify(`${places.length} statements are too many here: load the file on the page Backup.`, "bad");
    try {
      if (what === "plan") return await this.#plan(tab, this.#bind(places, tab));
      const interactive = heldBy(tab.id) || leavesOpen(places.map((one) => one.text));
      await this.#run(tab, this.#bind(interactive ? places : joinTransactions(tab.text, places), tab));
    } catch (error) {
      notify(inWords(error), "bad");
    }
  }

  /** Gives each statement its parameters. @param {(Place & {count?: number})[]} places @param {Tab} tab */
  #bind(places, tab) {
    // Question marks count through the whole text.
    let before = parametersOf(tab.text.slice(0, places[0]?.begin)).positional;
    let number = 0;
    return places.map((place) => {
      const value = (/** @type {string} */ name) =>
        parameterValue(
          tab.parameters[name] ?? { type: "null", text: "" },
          /^\d/.test(name) ? `? number ${name}` : `:${name}`,
        );
      const values = split(place.text).flatMap(({ text }) => {
        let next = before;
        before += parametersOf(text).positional;
        return parameterSlots(text).map((name) => (name === null ? value(String(++next)) : { [name]: value(name) }));
      });
      /** @type {import("../lib/db.js").Statement} */
      const statement = values.length > 0 ? [place.text, ...values] : place.text;
      const reveal = () => {
        if (this.current !== tab) this.#open(tab);
        this.editor.select(place.begin, place.end);
      };
      const first = number + 1;
      number += place.count ?? 1;
      return { text: place.text, statement, reveal, first, last: number };
    });
  }

  /** @param {Tab} tab @param {import("../lib/results.js").Asked[]} asked */
  async #run(tab, asked) {
    const options = this.options.read();
    const open = heldBy(tab.id);
    const joined = asked.find((one) => one.last > one.first);
    const opens = open || joined ? null : leavesOpen(asked.map((one) => one.text));
    if (joined && asked.length === 1) options.transaction = false; // it has its own
    const whole = options.transaction && !open && !opens;
    if (open || opens) {
      // An error ends the run, not the transaction: no COMMIT of a half comes behind it.
      Object.assign(options, { transaction: true, tx: open?.ticket ?? (can("execute") ? opens : "readonly") });
    }
    const stop = new AbortController();
    const sent = opens ? asked.slice(1) : asked;
    const views = sent.map((one) => new ResultView(one, options));
    const begun = Date.now();
    const summary = el("p", { class: "took muted", role: "status", text: "Running…" });
    const ticking = setInterval(() => {
      if (summary.textContent?.startsWith("Running"))
        summary.textContent = `Running for ${Math.round((Date.now() - begun) / 1000)} s…`;
    }, 1000);
    const output = el("div", { class: `results${asked.length === 1 ? " single" : ""}` }, summary);
    const own = { output, begun, stop: /** @type {AbortController | null} */ (stop) };
    runs.set(tab.id, own);
    this.#showRun();
    let drawn = 0;
    /** @type {string | null} */
    let failure = null;
    try {
      const done = await run(
        sent.map((one) => one.statement),
        {
          ...options,
          signal: stop.signal,
          onrows(result, number) {
            const view = views[number];
            // The first rows at once, then as often as the eye follows.
            if (!view || performance.now() - drawn < 200) return;
            drawn = performance.now();
            view.update(result, false);
            if (!view.element.isConnected) output.append(view.element);
          },
        },
      );
      done.results.forEach((result, i) => views[i]?.update(result));
      output.replaceChildren(summary, ...views.slice(0, done.results.length).map((view) => view.element));
      const failed = done.results.findIndex((result) => result.error !== undefined);
      summary.textContent = sayTimes(done);
      if (failed >= 0) failure = "failed";
      if (whole && failed >= 0) summary.append(" Nothing was changed: the transaction was undone.");
      else if (joined && done.results[sent.indexOf(joined)]?.error !== undefined)
        summary.append(" The script stopped at the error, and its open transaction, if any, was rolled back.");
      const skipped = sent[done.results.length];
      if (skipped) summary.append(` The statements from ${skipped.first} on were not run.`);
      if (options.tx) {
        keepHeld(tab.id, done.ticket);
        if (done.ticket === null) summary.append(" The transaction has ended.");
      }
    } catch (error) {
      failure = isAbort(error) ? "cancelled" : inWords(error);
      if (isOver(tab.id, error)) failure = `The transaction is over, and nothing of it was done: ${failure}`;
      const text = !isAbort(error)
        ? failure
        : asked.every((one) => reads(one.text))
          ? "Cancelled."
          : "Cancelled. But a write that has begun goes on to its end, on all nodes: look whether it was done.";
      summary.replaceWith(el("p", { class: "error", role: "alert", text }));
      if (isAbort(error) && can("status") && can("execute"))
        stopReading(asked[0]?.text ?? "", Date.now() - begun).catch(() => {}); // it has ended by itself
    }
    clearInterval(ticking);
    own.stop = null;
    remember({
      text: asked.map((one) => one.text).join("\n"),
      at: begun,
      seconds: (Date.now() - begun) / 1000,
      ...(failure && { failed: true }),
    });
    this.#showRun();
  }

  /** One statement of a button. @param {string} text */
  #send(text) {
    this.#run(this.current, [{ text, statement: text, reveal: () => {}, first: 1, last: 1 }]);
  }

  /** Whether a transaction is open, for how long, and how to end it. */
  #drawHeld() {
    const open = heldBy(this.current.id);
    this.begin.hidden = Boolean(open) || !can("execute");
    this.options.inTransaction(Boolean(open));
    this.held.hidden = !open;
    if (!open) return;
    const end = (/** @type {string} */ text, /** @type {string} */ title, /** @type {string} */ kind) =>
      el("button", {
        type: "button",
        class: kind,
        text,
        title,
        disabled: Boolean(runs.get(this.current.id)?.stop),
        onclick: () => this.#send(text),
      });
    this.#sayHeldTime(open);
    this.held.replaceChildren(
      el("span", { class: "badge warn", text: "Transaction open" }),
      this.heldTime,
      end("COMMIT", "All of it takes effect", "primary"),
      end("ROLLBACK", "Nothing of it takes effect", ""),
      el("span", {
        class: "muted",
        text: "What you run here is part of it. Others see it after COMMIT, and may have to wait.",
      }),
    );
  }

  /** @param {import("../lib/held.js").Held} open */
  #sayHeldTime({ begun }) {
    this.heldTime.textContent = `for ${Math.round((Date.now() - begun) / 1000)} s`;
  }

  /** Nodes end transactions that take too long: the page says so when it happens. */
  async #watchHeld() {
    const tab = this.current;
    const open = heldBy(tab.id);
    if (!open) return;
    this.#sayHeldTime(open);
    if (runs.get(tab.id)?.stop || document.hidden || Math.round((Date.now() - open.begun) / 1000) % 5 !== 0) return;
    const why = await whyOver(tab.id);
    if (why === null || this.view.signal.aborted) return;
    notify(`The transaction is over, and nothing of it was done: ${why}`, "bad");
    this.#drawHeld();
  }

  /** @param {Tab} tab @param {import("../lib/results.js").Asked[]} asked */
  async #plan(tab, asked) {
    const explained = asked.map(({ statement }) => {
      const [sql, ...values] = typeof statement === "string" ? [statement] : statement;
      return /** @type {import("../lib/db.js").Statement} */ ([`EXPLAIN QUERY PLAN ${sql}`, ...values]);
    });
    const { results } = await run(explained, { reads: true, ...(heldBy(tab.id) && { tx: heldBy(tab.id)?.ticket }) });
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
        el("p", { class: "muted", text: "SQLite has nothing to look for in this statement." });
      output.append(
        el(
          "section",
          { class: "result" },
          el("header", {}, el("span", { class: "badge", text: "plan" }), title),
          nothing || body,
        ),
      );
    });
    runs.set(tab.id, { output, begun: 0, stop: null });
    this.#showRun();
  }

  /** The results of the current tab, and whether it is busy. */
  #showRun() {
    const own = runs.get(this.current.id);
    const busy = Boolean(own?.stop);
    for (const button of [this.all, this.one, this.explain, this.begin]) button.disabled = busy;
    clearTimeout(this.offering);
    const offer = (/** @type {boolean} */ stop) => {
      const [shown, gone] = stop ? [this.cancel, this.all] : [this.all, this.cancel];
      const focused = document.activeElement === gone;
      shown.hidden = false;
      gone.hidden = true;
      if (focused) shown.focus();
    };
    if (busy && Date.now() - (own?.begun ?? 0) < kPatienceMs)
      this.offering = setTimeout(() => offer(true), kPatienceMs);
    else offer(busy);
    this.#drawHeld();
    const hint = el("div", { class: "state" });
    hint.append(
      el("p", { text: "Results appear here. Ctrl+Enter runs the whole text, Alt+Enter the statement at the cursor." }),
    );
    this.output.replaceChildren(own?.output ?? hint);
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
      if (!name.value.trim()) throw new Error("Give it a name.");
      if (!saveQuery(name.value.trim(), text)) throw new Error("The browser has no room for it.");
    };
    const body = [
      el("label", { class: "field" }, el("span", { text: "Name" }), name),
      el("p", { class: "muted", text: "It is kept in this browser." }),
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
      title: "Refuse data that are older, as 1s or 500ms",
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
          "One transaction",
        ),
      field("Level", this.level),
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

/** Where the time went. @param {import("../lib/db.js").Done} done */
function sayTimes({ took, time = 0, results }) {
  const sql = results.reduce((sum, result) => sum + (result.time ?? 0), 0);
  const parts = [
    `SQL ${inTime(sql)}`,
    `waiting ${inTime(Math.max(time - sql, 0))}`,
    `network ${inTime(Math.max(took - time, 0))}`,
  ];
  return `${inTime(took)}: ${parts.join(", ")}.`;
}
