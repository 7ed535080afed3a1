// How this node was started and what it is: flags, versions, certificates, extensions, users; and all that /status,
// /nodes and /debug/vars say, to be searched.
import { api, can, mayListUsers, session } from "../lib/api.js";
import { notify } from "../lib/dialog.js";
import { el } from "../lib/el.js";
import { count, dateTime, duration } from "../lib/format.js";
import { icon } from "../lib/icon.js";

/**
 * @typedef {{port: string, file: string, subject?: string, names?: string[], not_after?: number, error?: string}}
 *   Certificate
 * @typedef {{name: string, source: string, value?: string}} Setting  without `value` if that may be secret
 * @typedef {{certificates: Certificate[], settings?: Setting[]}} Settings
 */

const kSources = { status: "../status", nodes: "../nodes?nonvoters", vars: "../debug/vars" };
const kSoonDays = 30;
const kRowsMax = 1000;

/** @param {import("../app.js").View} view */
export async function show(view) {
  const get = (/** @type {string} */ path) => api.get(path, { signal: view.signal });
  // Flags, certificates and users belong to the node, so only the console of `main` has them.
  const ofNode = session.database === "main";
  const [status, nodes, vars, settings] = await Promise.all([
    get(kSources.status),
    get(kSources.nodes),
    ofNode ? get(kSources.vars) : null,
    /** @type {Promise<Settings> | null} */ (ofNode ? get("api/settings") : null),
  ]);
  if (can("ui"))
    view.actions.append(
      el("a", { class: "button", href: "api/support", download: "" }, icon("backup"), "Download support bundle"),
    );
  view.root.append(
    el(
      "div",
      { class: "settings" },
      settings
        ? [
            panel("This node", facts(status)),
            panel("Certificates", certificates(settings.certificates)),
            panel("Users", users()),
          ]
        : panel("This database", databaseFacts(status)),
      panel("SQLite extensions", extensions(status.extensions)),
    ),
    ...(settings ? [panel("Configuration", configuration(settings.settings))] : []),
    everything(view, { status, nodes, ...(vars && { vars }) }),
  );
}

/** @param {string} title @param {Node} content */
const panel = (title, content) =>
  el("section", { class: "panel" }, el("header", {}, el("h2", { text: title })), content);

/** @param {[string, import("../lib/el.js").Child][]} rows */
const pairs = (rows) =>
  el(
    "div",
    { class: "scroll" },
    el(
      "table",
      { class: "pairs" },
      el(
        "tbody",
        {},
        ...rows.map(([name, value]) => el("tr", {}, el("th", { scope: "row", text: name }), el("td", {}, value))),
      ),
    ),
  );

/** @param {any} status */
function facts(status) {
  return pairs([
    ["Node", session.node],
    ["Version", `${status.build?.version} (${String(status.build?.commit).slice(0, 12)})`],
    ["Built", dateTime(status.build?.build_time)],
    ["Started", dateTime(status.node?.start_time)],
    ["SQLite", status.store?.sqlite3?.version ?? "–"],
    [
      "Machine",
      `${status.os?.hostname}, ${status.runtime?.GOOS} ${status.runtime?.GOARCH}, ${status.runtime?.num_cpu} CPUs`,
    ],
    ["Data directory", el("code", { text: status.store?.dir })],
  ]);
}

/** @param {any} status */
const databaseFacts = (status) =>
  pairs([
    ["Name", session.database],
    ["API path", el("code", { text: new URL("..", document.baseURI).pathname })],
    ["Node", session.node],
    ["Version", session.version],
    ["SQLite", status.store?.sqlite3?.version ?? "–"],
  ]);

/** @param {Setting[] | undefined} all */
function configuration(all) {
  if (!all) return el("p", { class: "muted", text: "A node of an earlier release responded, which does not list it." });
  const shown = (/** @type {Setting} */ { source, value }) =>
    el(
      "span",
      { class: "setting" },
      value === undefined ? el("em", { text: "hidden: it may be secret" }) : el("code", { text: value || '""' }),
      el("span", { class: "badge", text: source }),
    );
  return pairs([...all].sort((a, b) => a.name.localeCompare(b.name, "en")).map((one) => [one.name, shown(one)]));
}

/** @param {Certificate[]} all */
function certificates(all) {
  if (!all.length) return el("p", { class: "muted", text: "None: TLS is disabled for clients and between nodes." });
  return pairs(
    all.map((one) => {
      const days = one.not_after === undefined ? 0 : (one.not_after - Date.now()) / 86_400_000;
      const kind = days < 0 ? "bad" : days < kSoonDays ? "warn" : "good";
      const until = days < 0 ? "expired" : `expires in ${duration(days * 86_400_000)}`;
      return [
        one.port === "http" ? "Clients" : "Nodes",
        one.error
          ? el("span", { class: "error", text: `${one.file}: ${one.error}` })
          : el(
              "span",
              {},
              el("span", { class: `badge ${kind}`, text: until }),
              ` ${[one.subject, ...(one.names ?? [])].filter(Boolean).join(", ")} `,
              el("code", { text: one.file }),
            ),
      ];
    }),
  );
}

function users() {
  if (!session.auth) {
    return el(
      "p",
      {},
      el("span", { class: "badge warn", text: "Open" }),
      " Authentication is disabled: every client has full access. The flag ",
      el("code", { text: "-auth" }),
      " enables it.",
    );
  }
  if (mayListUsers()) return el("p", {}, "See the ", el("a", { href: "#/users", text: "Users page" }), ".");
  return el("p", { class: "muted" }, "Listing the users requires the permission ", el("code", { text: "all" }), ".");
}

/** @param {{names?: string[], next?: string[]} | undefined} known */
function extensions(known) {
  const names = known?.names ?? [];
  const next = known?.next
    ? el("p", { text: `Pending until all nodes have them: ${known.next.join(", ") || "none"}.` })
    : null;
  const now = names.length
    ? el("p", {}, el("span", { class: "badges" }, ...names.map((text) => el("span", { class: "badge", text }))))
    : el("p", { class: "muted" }, "None. The flag ", el("code", { text: "-extensions-path" }), " loads extensions.");
  return el("div", {}, now, next);
}

/** @param {import("../app.js").View} view @param {Record<string, any>} answers */
function everything(view, answers) {
  const source = el(
    "select",
    { "aria-label": "Source" },
    el("option", { value: "status", text: "/status" }),
    el("option", { value: "nodes", text: "/nodes" }),
    answers.vars && el("option", { value: "vars", text: "/debug/vars" }),
  );
  source.value = Object.hasOwn(answers, view.query.get("of") ?? "") ? (view.query.get("of") ?? "status") : "status";
  const search = el("input", {
    type: "search",
    placeholder: "Name or value",
    "aria-label": "Search",
    value: view.query.get("q") ?? "",
  });
  const copy = el("button", { type: "button" }, icon("copy"), "Copy JSON");
  const rows = el("tbody");
  const found = el("p", { class: "muted" });

  function draw() {
    const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const all = flatten(answers[source.value]).filter(([path, value]) =>
      words.every((word) => path.toLowerCase().includes(word) || value.toLowerCase().includes(word)),
    );
    rows.replaceChildren(
      ...all
        .slice(0, kRowsMax)
        .map(([path, value]) =>
          el(
            "tr",
            {},
            el("th", { scope: "row" }, el("code", { text: path })),
            el("td", {}, el("code", { text: value })),
          ),
        ),
    );
    found.textContent =
      all.length === 0
        ? "No matches."
        : all.length > kRowsMax
          ? `The first ${count(kRowsMax)} of ${count(all.length)}.`
          : "";
    /** @type {Record<string, string>} */
    const query = {};
    if (source.value !== "status") query.of = source.value;
    if (search.value) query.q = search.value;
    view.setQuery(query);
  }
  source.addEventListener("input", draw);
  search.addEventListener("input", draw);
  copy.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(JSON.stringify(answers[source.value], null, 2));
      notify("Copied.");
    } catch {
      notify("The browser allows access to the clipboard only over HTTPS or on localhost.", "bad");
    }
  });
  draw();
  return el(
    "section",
    { class: "panel", "aria-label": "Full node status" },
    el("header", {}, el("h2", { text: "Full node status" }), source, search, copy),
    el("div", { class: "scroll raw", tabindex: 0 }, el("table", { class: "pairs" }, rows), found),
  );
}

/** Each value with its path. @param {any} value @param {string} [path] @returns {[string, string][]} */
function flatten(value, path = "") {
  if (value === null || typeof value !== "object") return [[path, String(value)]];
  const members = Object.entries(value);
  if (members.length === 0) return [[path, Array.isArray(value) ? "[]" : "{}"]];
  if (Array.isArray(value) && value.every((one) => typeof one !== "object")) return [[path, value.join(", ")]];
  return members.flatMap(([name, member]) => flatten(member, path ? `${path}.${name}` : name));
}
