// The panel that explains a past period (GET /activity/slow). The server judges, ranks and words the causes.
import { api, inWords, isAbort } from "./api.js";
import { Chart } from "./chart.js";
import { el, setText } from "./el.js";
import { dateTime, duration } from "./format.js";
import { copyText } from "./value.js";

/**
 * @typedef {object} Cause
 * @property {boolean} problem
 * @property {number} cost_us
 * @property {string} summary
 * @property {string} [advice]
 * @property {string} [user]
 * @property {string} [plan]
 * @property {string[]} nodes
 * @property {string[]} statements
 * @property {string[]} indexes
 * @property {number} first
 * @property {number} last
 *
 * @typedef {object} Report
 * @property {string} verdict
 * @property {number} from
 * @property {number} to
 * @property {number} step_ms
 * @property {{lost_us: number, ordinary_us: number}[]} timeline
 * @property {Cause[]} causes
 * @property {{id: string}[]} nodes
 */

const kOrdinaryCauses = 3;

/** An ORM's list of columns would hide the table and the condition. @param {string} sql */
const withoutColumns = (sql) => sql.replace(/^SELECT [^(]{34,}? FROM /, "SELECT ... FROM ");

/** @param {Cause} cause @param {(sql: string, shown: string) => HTMLElement} link */
function item(cause, link) {
  const when = [...new Set([cause.first, cause.last].map(dateTime))].join(" to ");
  const where = [when, ...cause.nodes.map((id) => `node ${id}`), cause.user && `user ${cause.user}`];
  const statements = cause.statements.map((sql) => link(sql, withoutColumns(sql)));
  const cost = el("span", { class: cause.problem ? "badge bad" : "badge", text: duration(cause.cost_us / 1000) });
  if (!cause.problem) {
    const what = statements.at(-1) ?? el("span", { text: cause.summary });
    return el("li", { class: "ordinary", title: cause.summary }, cost, el("span", { text: "Ordinary" }), what);
  }
  const indexes = cause.indexes.join("\n");
  const copy = el("button", { type: "button", text: "Copy", onclick: () => copyText(indexes) });
  return el(
    "li",
    {},
    el("div", {}, cost, " ", el("strong", { text: cause.summary })),
    el("div", { class: "muted", text: where.filter(Boolean).join(", ") }),
    statements,
    cause.plan && el("div", { class: "muted", text: `Plan: ${cause.plan}` }),
    cause.advice && el("div", { text: `Fix: ${cause.advice}` }),
    indexes !== "" && el("div", { class: "indexes" }, el("pre", { text: indexes }), copy),
  );
}

/**
 * The run of steps with problems that is at or beside the step `at`, or else that step.
 * @param {Report} report @param {number} at
 * @returns {[number, number]} Unix milliseconds
 */
function peakAround({ from, to, step_ms, timeline }, at) {
  const hasProblem = (/** @type {number} */ i) => (timeline[i]?.lost_us ?? 0) > 0;
  let first = [at, at - 1, at + 1].find(hasProblem) ?? at;
  let last = first;
  while (hasProblem(first - 1)) first--;
  while (hasProblem(last + 1)) last++;
  return [from + first * step_ms, Math.min(to, from + (last + 1) * step_ms)];
}

/**
 * @param {AbortSignal} signal
 * @param {(sql: string, shown: string) => HTMLElement} link
 * @param {(node: {id: string}) => unknown[]} gaps  what is missing of a node, as sentences
 */
export function slowPanel(signal, link, gaps) {
  const ends = ["from", "to"].map((name) => el("input", { type: "datetime-local", name }));
  const causes = el("ol");
  const verdict = el("strong");
  const status = el("span", { class: "muted" });
  const button = el("button", { type: "button", text: "Explain", onclick: () => explain() });
  const back = el("button", {
    type: "button",
    text: "Whole period",
    hidden: true,
    onclick: () => whole && show(whole),
  });
  /** @type {Report | undefined} */
  let whole;
  let requests = 0;

  /** @param {Report} report */
  const show = (report) => {
    const problems = report.causes.filter((cause) => cause.problem);
    const ordinary = report.causes.filter((cause) => !cause.problem).slice(0, kOrdinaryCauses);
    setText(verdict, report.verdict);
    verdict.className = problems.length > 0 ? "error" : "";
    setText(status, [`(${dateTime(report.from)} to ${dateTime(report.to)})`, ...report.nodes.flatMap(gaps)].join(" "));
    causes.replaceChildren(...[...problems, ...ordinary].map((cause) => item(cause, link)));
    back.hidden = report === whole;
    chart.select(report === whole ? null : [report.from / 1000, report.to / 1000]);
  };
  /** @param {string} query @returns {Promise<Report | undefined>} nothing if it has failed or was superseded */
  const load = async (query) => {
    const request = ++requests;
    try {
      const report = await api.get(`../activity/slow?${query}`, { signal, timeout: 10_000 });
      if (request === requests) return report;
    } catch (error) {
      if (isAbort(error) || request !== requests) return undefined;
      setText(verdict, "");
      setText(status, inWords(error));
      causes.replaceChildren();
    }
    return undefined;
  };
  const explain = async () => {
    const given = ends.filter((end) => end.value).map((end) => `${end.name}=${new Date(end.value).getTime()}`);
    const report = await load(given.join("&"));
    if (!report) return;
    whole = report;
    const times = report.timeline.map((_, i) => (report.from + (i + 0.5) * report.step_ms) / 1000);
    const lost = report.timeline.map((step) => step.lost_us / 1000);
    const all = report.timeline.map((step) => (step.lost_us + step.ordinary_us) / 1000);
    chart.set([times, all, lost], [report.from / 1000, report.to / 1000]);
    show(report);
  };
  const chart = new Chart({
    title: "Time that clients waited. Click a peak to explain it.",
    series: [
      { label: "in all", color: 8 },
      { label: "because of problems", color: 6 },
    ],
    format: duration,
    bars: true,
    least: 1000,
    async onpick(at) {
      if (!whole) return;
      const [from, to] = peakAround(whole, at);
      const report = await load(`from=${from}&to=${to}`);
      if (report) show(report);
    },
  });
  signal.addEventListener("abort", () => chart.destroy());
  void explain();
  const labels = ends.map((end) => el("label", { class: "check" }, end.name, end));
  return el(
    "section",
    { class: "panel causes", "aria-label": "What was slow" },
    el("header", {}, el("h2", { text: "What was slow" }), labels, button),
    el("p", { "aria-live": "polite" }, verdict, status, back),
    chart.root,
    causes,
  );
}
