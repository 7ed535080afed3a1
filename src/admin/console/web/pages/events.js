// What happened in the cluster, newest first: elections, members, snapshots, backups, errors of all nodes.
import { api } from "../lib/api.js";
import { el } from "../lib/el.js";
import { count, dateTime } from "../lib/format.js";
import { icon } from "../lib/icon.js";
import { listen } from "../lib/live.js";

/** @typedef {import("../lib/live.js").LogEvent} LogEvent */

const kGood = new Set(["leader", "join", "start"]);
const kBad = new Set(["error", "stop", "remove"]);
const kShown = 500;

/** @param {import("../app.js").View} view */
export async function show(view) {
  /** @type {LogEvent[]} */
  const all = [];
  const text = el("input", {
    type: "search",
    placeholder: "Search",
    "aria-label": "Search",
    value: view.query.get("q") ?? "",
  });
  const kind = el("select", { "aria-label": "Kind" });
  const node = el("select", { "aria-label": "Node" });
  view.actions.append(text, kind, node);

  const rows = el("tbody");
  const table = el(
    "div",
    { class: "panel scroll", tabindex: 0 },
    el(
      "table",
      { class: "event-table" },
      el("thead", {}, el("tr", {}, ...["Time", "Node", "Kind", "Event"].map((title) => el("th", { text: title })))),
      rows,
    ),
  );
  const nothing = el("div", { class: "state" }, icon("events", 28), el("p"));
  const more = el("p", { class: "muted" });
  view.root.append(table, more, nothing);

  const fill = (
    /** @type {HTMLSelectElement} */ select,
    /** @type {string} */ any,
    /** @type {string[]} */ values,
    /** @type {string} */ chosen,
  ) => {
    select.replaceChildren(
      el("option", { value: "", text: any }),
      ...values.map((value) => el("option", { value, text: value })),
    );
    select.value = values.includes(chosen) ? chosen : "";
  };

  function draw() {
    const words = text.value.toLowerCase().split(/\s+/).filter(Boolean);
    const found = all.filter(
      (event) =>
        (!kind.value || event.kind === kind.value) &&
        (!node.value || event.node === node.value) &&
        words.every((word) => `${event.node} ${event.kind} ${event.text}`.toLowerCase().includes(word)),
    );
    rows.replaceChildren(...found.slice(0, kShown).map(row));
    table.hidden = found.length === 0;
    nothing.hidden = found.length > 0;
    more.hidden = found.length <= kShown;
    more.textContent = `The newest ${count(kShown)} of ${count(found.length)}.`;
    if (nothing.lastElementChild) {
      nothing.lastElementChild.textContent = all.length
        ? "No matches."
        : "No events since the nodes started. Elections, joins, snapshots, backups and errors are listed here.";
    }
  }

  /** @param {string} wantedKind @param {string} wantedNode */
  function choices(wantedKind, wantedNode) {
    fill(kind, "All kinds", [...new Set(all.map((event) => event.kind))].sort(), wantedKind);
    fill(node, "All nodes", [...new Set(all.map((event) => event.node))].sort(), wantedNode);
  }

  const { events } = await api.get("api/events", { signal: view.signal });
  all.push(...events.sort((/** @type {LogEvent} */ a, /** @type {LogEvent} */ b) => b.at - a.at));
  choices(view.query.get("kind") ?? "", view.query.get("node") ?? "");
  draw();

  const choose = () => {
    /** @type {Record<string, string>} */
    const query = {};
    if (text.value) query.q = text.value;
    if (kind.value) query.kind = kind.value;
    if (node.value) query.node = node.value;
    view.setQuery(query);
    draw();
  };
  for (const input of [text, kind, node]) input.addEventListener("input", choose);

  listen(
    {
      log(event) {
        if (all.some((one) => one.n === event.n && one.node === event.node && one.at === event.at)) return;
        all.unshift(event);
        choices(kind.value, node.value);
        draw();
      },
    },
    view.signal,
  );
}

/** @param {LogEvent} event */
function row(event) {
  const at = new Date(event.at);
  const date = dateTime(event.at);
  const mood = kGood.has(event.kind) ? "good" : kBad.has(event.kind) ? "bad" : "";
  return el(
    "tr",
    {},
    el("td", {}, el("time", { text: date, datetime: at.toISOString() })),
    el("td", { text: event.node }),
    el("td", {}, el("span", { class: `badge ${mood}`, text: event.kind })),
    el("td", { class: "what", text: event.text }),
  );
}
