// The databases of the cluster: their state, size and placement; creating, changing and dropping them.
import { ApiError, api, checkSession, clusterRoot, inWords, isAbort, session } from "../lib/api.js";
import { consoleOf, matches } from "../lib/databases.js";
import { ask, notify } from "../lib/dialog.js";
import { el, titled } from "../lib/el.js";
import { bytes, plural } from "../lib/format.js";
import { optionFields } from "./databases/options.js";

/**
 * @typedef {object} Entry  of GET /databases
 * @property {string} name
 * @property {"creating" | "ready" | "recovering" | "lost" | "dropping"} state
 * @property {string[]} nodes
 * @property {boolean} moving
 * @property {boolean} [restoring]
 * @property {string} leader
 * @property {number} bytes
 * @property {number} max_bytes
 * @property {number} replicas
 * @property {boolean} pinned
 * @property {string} [error]  of this node's copy
 */

const kColumns = ["Name", "State", "Leader", "Nodes", "Placement", "Size", "Quota", "Actions"];
const kRefreshMs = 2000;
const kChangeMs = 45_000; // longer than the node waits for a change

/** @param {import("../app.js").View} view */
export async function show(view) {
  const rows = el("tbody");
  const problem = el("p", { class: "error", role: "alert", hidden: true });
  const none = el("p", { class: "muted", text: "There are no databases that you may see.", hidden: true });
  /** @type {Entry[]} */
  let entries = [];
  let drawn = "";
  let asked = 0;

  async function refresh() {
    const number = ++asked;
    const newest = await list(view.signal);
    const ready = (/** @type {Entry[]} */ all) =>
      String(all.filter((one) => one.state === "ready").map((one) => one.name));
    if (ready(newest) !== ready(entries)) await checkSession(); // for the selector, and the links below
    if (number !== asked) return;
    entries = newest;
    problem.hidden = true;
    none.hidden = entries.length > 0;
    const text = JSON.stringify([entries, session.databases]);
    if (text === drawn) return;
    drawn = text;
    const focused = rows.contains(document.activeElement) ? document.activeElement?.getAttribute("aria-label") : null;
    rows.replaceChildren(...entries.map((entry) => titled(row(entry, nodes, again), kColumns)));
    for (const one of rows.querySelectorAll("button")) if (one.getAttribute("aria-label") === focused) one.focus();
  }
  const nodes = () => [...new Set(entries.flatMap((entry) => entry.nodes))].sort();
  const again = () =>
    refresh().catch((error) => {
      if (isAbort(error)) return;
      problem.textContent = inWords(error);
      problem.hidden = false;
    });
  async function poll() {
    if (view.signal.aborted) return;
    if (document.visibilityState === "visible") await again();
    setTimeout(poll, kRefreshMs);
  }

  await refresh();
  setTimeout(poll, kRefreshMs);
  if (session.manages.length > 0)
    view.actions.append(
      el("button", {
        type: "button",
        class: "primary",
        text: "New database…",
        onclick: () => create(nodes()).then(again),
      }),
    );
  const head = kColumns.map((text) =>
    el("th", { scope: "col", class: ["Size", "Quota", "Actions"].includes(text) ? "n" : null, text }),
  );
  const table = el("table", { class: "stacked" }, el("thead", {}, el("tr", {}, head)), rows);
  view.root.append(
    problem,
    el("section", { class: "panel" }, el("div", { class: "scroll", tabindex: 0 }, table), none),
  );
}

/** @param {AbortSignal} signal @returns {Promise<Entry[]>} */
async function list(signal) {
  try {
    return (await api.get(`${clusterRoot()}databases`, { signal })).databases;
  } catch (error) {
    // The response if none exists yet that the user's patterns match.
    if (error instanceof ApiError && error.status === 401 && session.manages.length > 0) return [];
    throw error;
  }
}

/** @param {string} method @param {string} path @param {AbortSignal} signal @param {object} [json] */
const send = (method, path, signal, json) =>
  api.request(`${clusterRoot()}databases/${path}`, { method, json, signal, timeout: kChangeMs });

/** @param {Entry} entry @returns {[string, string]} the text and its color */
function stateOf(entry) {
  if (entry.state !== "ready") return [entry.state, entry.state === "lost" ? "bad" : "warn"];
  if (!entry.leader) return ["no leader", "bad"];
  if (entry.restoring) return ["restoring", "warn"];
  return entry.moving ? ["moving", "warn"] : ["ready", "good"];
}

/** @param {Entry} entry @param {() => string[]} nodes @param {() => void} changed */
function row(entry, nodes, changed) {
  const { name } = entry;
  const [state, color] = stateOf(entry);
  const button = (/** @type {string} */ verb, /** @type {() => Promise<void>} */ run) =>
    el("button", {
      type: "button",
      class: "plain",
      text: `${verb}…`,
      "aria-label": `${verb} ${name}`,
      onclick: () => run().then(changed),
    });
  const href = `${consoleOf(clusterRoot() ?? "/", name, session)}#/`;
  const full = entry.max_bytes > 0 && entry.bytes >= 0.9 * entry.max_bytes;
  return el(
    "tr",
    {},
    el("th", { scope: "row" }, session.databases.includes(name) ? el("a", { href, text: name }) : name),
    el(
      "td",
      {},
      el("span", { class: `badge ${color}`, text: state }),
      entry.error && el("p", { class: "error", text: entry.error }),
    ),
    el("td", { text: entry.leader || "–" }),
    el("td", { text: entry.nodes.join(", ") }),
    el("td", { text: entry.pinned ? "pinned" : entry.replicas ? plural(entry.replicas, "replica") : "every node" }),
    el("td", { class: "n" }, el("span", { class: full ? "badge warn" : null, text: bytes(entry.bytes) })),
    el("td", { class: "n", text: entry.max_bytes ? bytes(entry.max_bytes) : "–" }),
    el(
      "td",
      { class: "n" },
      name !== "main" &&
        matches(session.manages, name) && [
          button("Edit", () => edit(entry, nodes())),
          button("Drop", () => drop(entry)),
        ],
    ),
  );
}

/** @param {string[]} nodes */
async function create(nodes) {
  const name = el("input", {
    type: "text",
    name: "name",
    required: true,
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: false,
  });
  const keys = el(
    "select",
    { name: "foreign_keys" },
    el("option", { value: "", text: "As in main (-fk)" }),
    el("option", { value: "on", text: "Enforced" }),
    el("option", { value: "off", text: "Not enforced" }),
  );
  const options = optionFields(null, nodes);
  let created = true;
  const done = ask({
    title: "New database",
    body: el(
      "div",
      { class: "database-form" },
      el("label", { class: "field" }, el("span", { text: "Name" }), name),
      options.fields,
      el("label", { class: "field" }, el("span", { text: "Foreign keys" }), keys),
    ),
    action: "Create",
    async run(signal) {
      name.value = name.value.trim();
      if (!/^[a-z][a-z0-9-]{0,62}$/.test(name.value))
        throw new Error("A name has up to 63 lowercase letters, digits and hyphens, and begins with a letter.");
      if (!matches(session.manages, name.value)) throw new Error(`You may create only: ${session.manages.join(", ")}.`);
      const json = { ...options.changes(), ...(keys.value && { foreign_keys: keys.value === "on" }) };
      created = (await send("PUT", name.value, signal, json)).status === 201;
    },
  });
  name.focus();
  if (await done)
    notify(`The database ${name.value} ${created ? "was created" : "already exists"}.`, created ? "good" : "warn");
}

/** @param {Entry} entry @param {string[]} nodes */
async function edit(entry, nodes) {
  const options = optionFields(entry, nodes);
  await ask({
    title: `Edit the database ${entry.name}`,
    body: el(
      "div",
      { class: "database-form" },
      options.fields,
      el("p", { class: "muted", text: "The database remains available while it moves to other nodes." }),
    ),
    action: "Save",
    async run(signal) {
      const json = options.changes();
      if (Object.keys(json).length > 0) await send("PATCH", entry.name, signal, json);
    },
  });
}

/** @param {Entry} entry */
async function drop(entry) {
  const force = el("input", { type: "checkbox" });
  const done = await ask({
    title: `Drop the database ${entry.name}?`,
    body: [
      el("p", {
        text: `Its data (${bytes(entry.bytes)}) is removed from all nodes, and its clients get errors from then on.`,
      }),
      !entry.leader && el("p", {}, el("label", { class: "check" }, force, "Drop it although it has no leader")),
    ],
    action: "Drop",
    danger: true,
    name: entry.name,
    run: (signal) => send("DELETE", entry.name + (force.checked ? "?force" : ""), signal),
  });
  if (!done) return;
  if (entry.name === session.database)
    location.assign(`${consoleOf(clusterRoot() ?? "/", "main", session)}#/databases`);
  else notify(`The database ${entry.name} was dropped.`);
}
