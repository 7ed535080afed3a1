// Point-in-time recovery: the state of the archive, undo, and restores in place (/db/history).
import { ApiError, api, can, inWords, session } from "../lib/api.js";
import { el, setText } from "../lib/el.js";
import { bytes, duration } from "../lib/format.js";
import { pointText, zoned } from "../lib/point.js";
import { rewindForm } from "./history/rewind.js";
import { undoPanel } from "./history/undo.js";

/**
 * @typedef {import("../lib/point.js").Point} Point
 * @typedef {import("../lib/el.js").Child} Child
 * @typedef {Point & {timeline: string, restored_index: number, undo: string | null}} Restore
 * @typedef {object} History  the response to GET /db/history
 * @property {string | null} timeline
 * @property {{from: Point, to: Point}[]} ranges
 * @property {Point | null} archived
 * @property {number} unrestorable_seconds
 * @property {Restore[]} restores  oldest first
 * @property {string} error
 * @property {string} [damage]
 * @property {{error: string, last_success_time?: string, last_duration_ms?: number}} [verify]
 * @property {{done: number, total: number}} [base_upload]
 * @property {{at: string, phase: string, done: number, total: number}} [restore]
 */

const kIdlePollMs = 3000;
const kBusyPollMs = 500;

/** @type {Record<string, string>} */
const kPhases = {
  search: "searching the archive",
  base: "downloading the base backup",
  replay: "replaying the log",
  write: "writing the database file",
  load: "loading the database on all nodes",
  archive: "archiving the result",
};

/** @param {import("../app.js").View} view */
export async function show(view) {
  const fetchHistory = () => /** @type {Promise<History>} */ (api.get("../db/history", { signal: view.signal }));
  /** @type {History} */
  let history;
  try {
    history = await fetchHistory();
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 404)) throw error;
    return view.root.append(disabled());
  }

  const form = can("load") ? rewindForm(view.signal, () => poll()) : null;
  const stale = el("p", { class: "error", role: "alert", hidden: true });
  const facts = redrawn(archive);
  const restores = redrawn((/** @type {Restore[]} */ all) => restoreTable(all, form?.undo));
  const running = progress();
  view.root.append(
    panel("Archive", stale, facts.element),
    panel("Undo a mistake", undoPanel(view.signal)),
    panel("Rewind", form?.element ?? notPermitted(), running.element),
    panel("Past rewinds", restores.element),
  );

  const draw = () => {
    facts.draw(history);
    restores.draw(history.restores);
    running.draw(history, form?.waiting() ?? false);
    form?.setRunning(history.restore !== undefined);
  };
  let timer = 0;
  let newest = 0; // a response to an earlier poll is ignored
  const poll = async () => {
    clearTimeout(timer);
    const own = ++newest;
    const result = document.hidden ? history : await fetchHistory().catch((error) => new Error(inWords(error)));
    if (own !== newest || view.signal.aborted) return;
    stale.hidden = !(result instanceof Error);
    if (result instanceof Error) setText(stale, `This page may be out of date: ${result.message}`);
    else history = result;
    draw();
    schedule();
  };
  const schedule = () => {
    timer = window.setTimeout(poll, history.restore || form?.waiting() ? kBusyPollMs : kIdlePollMs);
  };
  view.signal.addEventListener("abort", () => clearTimeout(timer));
  draw();
  schedule();
}

/** @param {string} title @param {...Child} content */
const panel = (title, ...content) =>
  el("section", { class: "panel stack", "aria-label": title }, el("h2", { text: title }), ...content);

/**
 * An element that is rebuilt only when its value changes, so that focus and selections survive a poll.
 * @template T @param {(value: T) => Node} build
 */
function redrawn(build) {
  const element = el("div", { class: "history-block" });
  let shown = "";
  const draw = (/** @type {T} */ value) => {
    const json = JSON.stringify(value);
    if (json !== shown) element.replaceChildren(build(value));
    shown = json;
  };
  return { element, draw };
}

function disabled() {
  const example = '{"version": 1, "type": "file", "sub": {"dir": "/mnt/shared/history"}, "keep": "30d"}';
  return panel(
    "Point-in-time recovery is disabled",
    el("p", { text: "With it, the cluster archives every write, and you can rewind the database to any of them." }),
    el(
      "p",
      {},
      "To enable it, start every node with ",
      el("code", { text: "-history FILE" }),
      ". The file names a location in S3, Google Cloud Storage or Azure, or a directory that all nodes share:",
    ),
    el("p", {}, el("code", { text: example })),
    el("p", { class: "muted", text: "See docs/operate/point-in-time-recovery.md in the manual." }),
  );
}

function notPermitted() {
  const text = session.read_only ? "The console is read-only." : "Rewinding also requires the load permission.";
  return el("p", { class: "muted", text });
}

/** @param {History["verify"]} verify @returns {Child[]} */
function testRestores(verify) {
  if (!verify) return ["Disabled. Enable it with -history-verify-int"];
  const { error, last_success_time: time, last_duration_ms: ms = 0 } = verify;
  return [
    el("div", { text: time ? `Last succeeded at ${zoned(time)}, in ${duration(ms)}` : "None has succeeded yet" }),
    ...(error ? [el("div", { class: "error", text: `The last one failed: ${error}` })] : []),
  ];
}

/** @param {History} history */
function archive({ unrestorable_seconds: lag, base_upload: upload, ...history }) {
  const { timeline, ranges, archived, error, damage, verify } = history;
  const spans = ranges.map(({ from, to }) => el("div", { text: `${pointText(from)} to ${pointText(to)}` }));
  /** @type {[string, Child | Child[]][]} */
  const pairs = [
    ["Restorable", spans.length > 0 ? spans : "Nothing yet"],
    ["Archived up to", archived ? pointText(archived) : "Nothing yet"],
    [
      "Lag",
      lag > 0 ? `The oldest write that is not restorable yet is ${duration(lag * 1000)} old` : "Less than a second",
    ],
    ["Timeline", timeline ? el("code", { text: timeline }) : "Begins with the first write"],
    ["Test restore", testRestores(verify)],
  ];
  if (damage) pairs.push(["Gaps", `Some past states are not restorable: ${damage}`]);
  if (upload) pairs.push(["Base backup", `Uploading: ${bytes(upload.done)} of ${bytes(upload.total)}`]);
  if (error) pairs.unshift(["Archiving error", el("span", { class: "error", text: error })]);
  return el(
    "dl",
    { class: "pairs" },
    pairs.flatMap(([text, value]) => [el("dt", { text }), el("dd", {}, value)]),
  );
}

/** The running restore, whichever client started it. */
function progress() {
  const bar = el("progress", { max: 1, "aria-label": "Progress" });
  const text = el("span", { role: "status" });
  const element = el("div", { class: "progress", hidden: true }, bar, text);
  let foreign = false; // a restore was seen whose response this page does not get
  /** @param {History} history @param {boolean} waiting  for the response to this page's own restore */
  const draw = ({ restore }, waiting) => {
    if (waiting) foreign = false;
    else if (restore) foreign = true;
    bar.hidden = !restore && !waiting;
    element.hidden = bar.hidden && !foreign;
    if (restore && restore.total > 0) bar.value = restore.done / restore.total;
    else bar.removeAttribute("value");
    if (restore) setText(text, `Rewinding to ${restore.at}: ${kPhases[restore.phase] ?? restore.phase}…`);
    else if (waiting) setText(text, "Rewinding…");
    else setText(text, "The rewind has ended. It succeeded if it is listed below; otherwise see the Events page.");
  };
  return { element, draw };
}

/** @param {Restore[]} restores @param {((point: string) => void) | undefined} undo */
function restoreTable(restores, undo) {
  if (restores.length === 0) return el("p", { class: "muted", text: "None in this timeline." });
  const action = (/** @type {Restore} */ { index, undo: point }) =>
    undo &&
    point &&
    el("button", {
      type: "button",
      text: "Undo…",
      "aria-label": `Undo the rewind at index ${index}`,
      onclick: () => undo(point),
    });
  const rows = [...restores]
    .reverse()
    .map((one) =>
      el(
        "tr",
        {},
        el("td", { text: zoned(one.time) }),
        el("td", { text: one.index }),
        el("td", { text: one.restored_index }),
        el("td", {}, el("code", { text: one.timeline })),
        el("td", {}, el("code", { text: one.undo }), " ", action(one)),
      ),
    );
  const titles = ["Time", "Index", "Restored index", "From timeline", "Undo point"];
  const head = titles.map((text) => el("th", { scope: "col", text }));
  return el(
    "div",
    { class: "scroll", tabindex: 0 },
    el("table", {}, el("thead", {}, el("tr", {}, head)), el("tbody", {}, rows)),
  );
}
