// All that is known of each node: a column a node, a row a fact, so that nodes are compared side by side.
import { session } from "../../lib/api.js";
import { el, setText } from "../../lib/el.js";
import { bytes, count, duration, plural, short } from "../../lib/format.js";
import { icon } from "../../lib/icon.js";
import { attachMenu } from "../../lib/menu.js";
import { actionsOf } from "./actions.js";
import { health, roleWord } from "./words.js";

/** @typedef {import("../../lib/live.js").ClusterState} ClusterState */
/** @typedef {import("../../lib/live.js").NodeState} NodeState */
/** @typedef {import("../../lib/live.js").Quantiles} Quantiles */

const ms = (/** @type {number | undefined} */ us) => duration(us === undefined ? undefined : us / 1000);
const both = (/** @type {Quantiles | undefined} */ q) => (q?.p99 ? `${ms(q.p50)} / ${ms(q.p99)}` : "–"); // 0: none
const seconds = (/** @type {number | null | undefined} */ s) => duration(typeof s === "number" ? s * 1000 : undefined);

/** Title of a group, then label, meaning, text. @type {[string, [string, string, (node: NodeState) => string][]][]} */
const kFacts = [
  [
    "Raft",
    [
      ["Term", "The node's current Raft term", (n) => count(n.term)],
      ["Voted for", "Its vote in this term", (n) => n.voted_for ?? "–"],
      ["Last entry", "The newest entry in its log", (n) => count(n.last)],
      ["Committed", "The last index that a quorum has stored on disk", (n) => count(n.commit)],
      ["Applied", "The last index applied to its database", (n) => count(n.applied)],
      [
        "Lag",
        "Entries of the leader that it has not applied",
        (n) => (n.lag === undefined ? "–" : plural(n.lag, "entry", "entries")),
      ],
      ["Lag, time", "How long those entries have been outstanding", (n) => duration(n.lag_ms)],
      [
        "Last contact",
        "Time since the last message from the leader",
        (n) => (n.role === "leader" ? "–" : duration(n.contact_ms)),
      ],
      ["Round trip", "Round-trip time from this node", (n) => (n.id === session.node ? "this node" : ms(n.rtt_us))],
    ],
  ],
  [
    "Load",
    [
      ["Writes per second", "", (n) => short(n.writes)],
      [
        "Reads per second",
        "At all consistency levels",
        (n) => (n.reads ? short(Object.values(n.reads).reduce((a, b) => a + b, 0)) : "–"),
      ],
      ["Write, p50 / p99", "Latency from request to response", (n) => both(n.write_us)],
      ["Read, p50 / p99", "Latency from request to response", (n) => both(n.read_us)],
      ["Commit, p50 / p99", "Time until a quorum has stored an entry", (n) => both(n.commit_us)],
      ["Disk sync, p50 / p99", "Time to sync an entry to its disk", (n) => both(n.fsync_us)],
      ["Queue", "Pending writes", (n) => count(n.queue)],
      ["Errors per second", "", (n) => short(n.errors)],
      ["Connections", "Client connections", (n) => count(n.connections)],
    ],
  ],
  [
    "Resources",
    [
      ["Database", "", (n) => bytes(n.db_bytes)],
      ["SQLite WAL", "Changes not yet checkpointed into the database file", (n) => bytes(n.wal_bytes)],
      ["Log", "Size of the Raft log", (n) => bytes(n.log_bytes)],
      [
        "Last snapshot",
        "Time since the log was last compacted",
        (n) => (typeof n.snapshot_age_s === "number" ? `${seconds(n.snapshot_age_s)} ago` : "–"),
      ],
      ["Free disk", "", (n) => bytes(n.disk_free)],
      ["Memory", "", (n) => bytes(n.memory)],
      ["CPU", "Percent of one core", (n) => (n.cpu === undefined ? "–" : `${Math.round(n.cpu * 100)} %`)],
      ["Version", "", (n) => n.version ?? "–"],
      ["Uptime", "", (n) => seconds(n.uptime_s)],
      ["API address", "", (n) => n.api ?? "–"],
      ["Raft address", "", (n) => n.raft ?? "–"],
    ],
  ],
];

export class Facts {
  #head = el("thead");
  #bodies = kFacts.map(() => el("tbody"));
  #ids = "";
  /** @type {ClusterState | null} */
  #state = null;
  /** @type {((node: NodeState, state: ClusterState) => void)[]} */
  #updates = [];
  root = el(
    "section",
    { class: "panel facts", "aria-label": "All nodes" },
    el("div", { class: "scroll", tabindex: 0 }, el("table", {}, this.#head, ...this.#bodies)),
  );

  /** @param {ClusterState} state  sorted as the columns shall be */
  draw(state) {
    this.#state = state;
    const ids = JSON.stringify(state.nodes.map((node) => node.id));
    if (ids !== this.#ids) {
      this.#ids = ids;
      this.#build(state);
    }
    state.nodes.forEach((node, i) => this.#updates[i](node, state));
  }

  /** @param {ClusterState} state */
  #build(state) {
    const heads = state.nodes.map((node) => this.#column(node.id));
    const cells = state.nodes.map(() => /** @type {HTMLElement[]} */ ([]));
    this.#head.replaceChildren(el("tr", {}, el("td"), ...heads.map((head) => head.root)));
    kFacts.forEach(([title, facts], i) => {
      this.#bodies[i].replaceChildren(
        el("tr", { class: "group" }, el("th", { scope: "colgroup", colspan: state.nodes.length + 1, text: title })),
        ...facts.map(([label, meaning]) =>
          el(
            "tr",
            {},
            el("th", { scope: "row", text: label, title: meaning || null }),
            ...state.nodes.map((_, column) => {
              const cell = el("td");
              cells[column].push(cell);
              return cell;
            }),
          ),
        ),
      );
    });
    const texts = kFacts.flatMap(([, facts]) => facts.map(([, , text]) => text));
    this.#updates = heads.map((head, column) => (node, now) => {
      head.update(node, now);
      texts.forEach((text, row) => setText(cells[column][row], text(node)));
    });
  }

  /** The head of a column: name, state, actions. @param {string} id */
  #column(id) {
    const badge = el("span", { class: "badge" });
    const menu = el(
      "button",
      { class: "plain", type: "button", "aria-label": `Actions on ${id}`, title: `Actions on ${id}` },
      icon("more"),
    );
    const find = () => this.#state?.nodes.find((node) => node.id === id);
    attachMenu(menu, () => {
      const node = find();
      return node && this.#state ? actionsOf(node, this.#state) : [];
    });
    const kinds = { leader: "accent", good: "good", lagging: "warn", candidate: "warn", down: "bad" };
    return {
      root: el(
        "th",
        { scope: "col" },
        el("div", { class: "node-head" }, el("span", { class: "name", text: id, title: id }), badge, menu),
      ),
      update: (/** @type {NodeState} */ node, /** @type {ClusterState} */ state) => {
        const state_ = health(node);
        badge.className = `badge ${kinds[state_]}`;
        setText(badge, state_ === "lagging" && (node.lag || node.role !== "unknown") ? "lagging" : roleWord(node));
        badge.title = node.error ?? "";
        menu.hidden = actionsOf(node, state).length === 0;
      },
    };
  }
}
