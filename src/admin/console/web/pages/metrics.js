// Graphs of the last 15 minutes: one node with all its series, or all nodes side by side.
import { inWords, isAbort } from "../lib/api.js";
import { Chart } from "../lib/chart.js";
import { notify } from "../lib/dialog.js";
import { el } from "../lib/el.js";
import { bytes, duration, short } from "../lib/format.js";
import { listen } from "../lib/live.js";
import { Past } from "../lib/past.js";

/** @typedef {import("../lib/live.js").NodeState} NodeState */
/** @typedef {import("../lib/live.js").Quantiles} Quantiles */
/** @typedef {(node: NodeState) => number | null | undefined} Value */
/**
 * @typedef {object} Metric
 * @property {string} title
 * @property {(value: number | null | undefined) => string} format
 * @property {boolean} [whole]  there are no halves of it
 * @property {[string, Value][]} series  of one node; undefined: nothing to say of this second, null: not known
 * @property {[string, Value]} [all]  what is compared when all nodes are shown; the first series if not given
 */

const us = (/** @type {number | null | undefined} */ value) =>
  duration(typeof value === "number" ? value / 1000 : undefined);
const percent = (/** @type {number | null | undefined} */ value) =>
  typeof value === "number" ? `${Math.round(value * 100)} %` : "–";

/**
 * A time of 0 means that there was none in that second: the line goes on to the next one.
 * @param {(node: NodeState) => Quantiles | undefined} of @returns {Pick<Metric, "series" | "all">}
 */
const quantiles = (of) => ({
  series: [
    ["p50", (node) => of(node)?.p50 || undefined],
    ["p95", (node) => of(node)?.p95 || undefined],
    ["p99", (node) => of(node)?.p99 || undefined],
  ],
  all: ["p99", (node) => of(node)?.p99 || undefined],
});

/** @type {Metric[]} */
const kMetrics = [
  { title: "Writes per second", format: short, series: [["writes", (node) => node.writes]] },
  {
    title: "Reads per second",
    format: short,
    series: ["weak", "none", "linearizable", "strong", "auto"].map((level) => [level, (node) => node.reads?.[level]]),
    all: ["all levels", (node) => node.reads && Object.values(node.reads).reduce((a, b) => a + b, 0)],
  },
  { title: "Errors per second", format: short, whole: true, series: [["errors", (node) => node.errors]] },
  { title: "Write latency", format: us, ...quantiles((node) => node.write_us) },
  { title: "Read latency", format: us, ...quantiles((node) => node.read_us) },
  { title: "Commit latency", format: us, ...quantiles((node) => node.commit_us) },
  { title: "Disk sync latency", format: us, ...quantiles((node) => node.fsync_us) },
  { title: "Replication lag (entries)", format: short, whole: true, series: [["behind", (node) => node.lag]] },
  { title: "Pending writes", format: short, whole: true, series: [["queue", (node) => node.queue]] },
  {
    title: "Client connections",
    format: short,
    whole: true,
    series: [["connections", (node) => node.connections]],
  },
  { title: "Memory", format: bytes, series: [["memory", (node) => node.memory]] },
  { title: "CPU", format: percent, series: [["of one core", (node) => node.cpu]] },
  {
    title: "Files",
    format: bytes,
    series: [
      ["database", (node) => node.db_bytes],
      ["SQLite WAL", (node) => node.wal_bytes],
      ["log", (node) => node.log_bytes],
    ],
    all: ["SQLite WAL", (node) => node.wal_bytes],
  },
];
const kGapSeconds = 4;

/** @param {import("../app.js").View} view */
export function show(view) {
  const past = new Past();
  const grid = el("div", { class: "charts" });
  const nodes = el("select", { "aria-label": "Node" }, el("option", { value: "", text: "All nodes" }));
  const minutes = el(
    "select",
    { "aria-label": "Time" },
    ...["15", "5", "1"].map((text) => el("option", { value: text, text: `Last ${text} min` })),
  );
  const wanted = view.query.get("node") ?? "";
  if (["5", "1"].includes(view.query.get("minutes") ?? "")) minutes.value = view.query.get("minutes") ?? "";
  view.actions.append(nodes, minutes);
  view.root.append(grid);

  /** @type {{chart: Chart, lines: ((nodes: NodeState[]) => number | null | undefined)[]}[]} */
  let charts = [];
  let ids = "";

  function build() {
    for (const { chart } of charts) chart.destroy();
    const names = nodeNames();
    charts = kMetrics.map((metric) => {
      const [label, value] = metric.all ?? metric.series[0];
      const one = nodes.value;
      const series = one ? metric.series.map(([name]) => ({ label: name })) : names.map((name) => ({ label: name }));
      const title = one || !metric.all ? metric.title : `${metric.title}, ${label}`;
      const find = (/** @type {string} */ id, /** @type {Value} */ of) => (/** @type {NodeState[]} */ all) => {
        const node = all.find((other) => other.id === id);
        return node && node.role !== "down" ? of(node) : null;
      };
      return {
        chart: new Chart({ title, series, format: metric.format, whole: metric.whole, sync: "metrics" }),
        lines: one ? metric.series.map(([, of]) => find(one, of)) : names.map((name) => find(name, value)),
      };
    });
    grid.replaceChildren(...charts.map(({ chart }) => chart.root));
  }

  const nodeNames = () =>
    [...new Set(past.states.flatMap((state) => state.nodes.map((node) => node.id)))].sort((a, b) =>
      a.localeCompare(b, "en", { numeric: true }),
    );

  function draw() {
    const last = past.states.at(-1);
    if (!last) return;
    const names = nodeNames();
    if (names.join("\n") !== ids) {
      const chosen = ids ? nodes.value : wanted;
      ids = names.join("\n");
      nodes.replaceChildren(
        el("option", { value: "", text: "All nodes" }),
        ...names.map((name) => el("option", { value: name, text: name })),
      );
      nodes.value = names.includes(chosen) ? chosen : "";
      build();
    }
    const end = last.at / 1000;
    const begin = end - Number(minutes.value) * 60;
    /** @type {(number | null)[]} */
    const times = [];
    /** @type {(NodeState[] | null)[]} */
    const states = [];
    for (const state of past.states) {
      const at = state.at / 1000;
      if (at < begin) continue;
      const before = times.at(-1);
      if (typeof before === "number" && at - before > kGapSeconds) {
        times.push(before + 1);
        states.push(null);
      }
      times.push(at);
      states.push(state.nodes);
    }
    for (const { chart, lines } of charts) {
      chart.set([times, ...lines.map((line) => states.map((all) => all && line(all)))], [begin, end]);
    }
  }

  const choose = () => {
    /** @type {Record<string, string>} */
    const query = {};
    if (nodes.value) query.node = nodes.value;
    if (minutes.value !== "15") query.minutes = minutes.value;
    view.setQuery(query);
    build();
    draw();
  };
  nodes.addEventListener("change", choose);
  minutes.addEventListener("change", choose);

  listen(
    {
      state(state) {
        past.add(state);
        draw();
      },
    },
    view.signal,
  );
  view.signal.addEventListener("abort", () => {
    for (const { chart } of charts) chart.destroy();
  });
  past.load(view.signal, draw).catch((error) => {
    if (!isAbort(error)) notify(inWords(error), "bad");
  });
}
