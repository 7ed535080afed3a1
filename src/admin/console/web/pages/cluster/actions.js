// What one can do to a node. Each asks for the node's id first.
import { api, can, session } from "../../lib/api.js";
import { ask, notify } from "../../lib/dialog.js";
import { el } from "../../lib/el.js";
import { plural } from "../../lib/format.js";

/** @typedef {import("../../lib/live.js").ClusterState} ClusterState */
/** @typedef {import("../../lib/live.js").NodeState} NodeState */

/**
 * What the user may do to this node now.
 * @param {NodeState} node @param {ClusterState} state
 * @returns {import("../../lib/menu.js").MenuItem[]}
 */
export function actionsOf(node, state) {
  const items = [];
  const leads = node.id === state.leader;
  if (can("leader-ops") && node.voter && node.role !== "down" && state.nodes.length > 1) {
    if (leads) items.push({ text: "Transfer leadership…", run: () => transfer(node, null) });
    else if (state.leader) items.push({ text: "Make it the leader…", run: () => transfer(node, node.id) });
  }
  // Snapshots are a node's own business: only the one that serves this page takes the order.
  if (can("snapshot") && node.id === session.node) {
    items.push({ text: "Take a snapshot…", run: () => snapshot(node) });
    items.push({ text: "Reap old snapshots…", run: () => reap(node) });
  }
  if (can("remove") && session.database === "main" && state.nodes.length > 1) {
    items.push({ text: "Remove from the cluster…", danger: true, run: () => remove(node, state) });
  }
  return items;
}

/** @param {NodeState} node @param {string | null} to */
async function transfer(node, to) {
  const done = await ask({
    title: to ? `Make ${node.id} the leader?` : `Transfer leadership away from ${node.id}?`,
    body: el("p", { text: "Writes pause briefly during the leadership transfer. No data is lost." }),
    action: to ? "Make it the leader" : "Transfer",
    name: node.id,
    run: (signal) => api.post("../leader?wait", to ? { id: to } : undefined, { signal }),
  });
  if (done) notify(to ? `Leadership transfer to ${node.id} requested.` : `${node.id} transferred leadership.`);
}

/** @param {NodeState} node */
async function snapshot(node) {
  let answer = 0;
  const done = await ask({
    title: `Take a snapshot on ${node.id}?`,
    body: el("p", { text: "This compacts the Raft log by removing entries that are already in the database file." }),
    action: "Take a snapshot",
    name: node.id,
    run: async (signal) => {
      answer = (await api.request("../snapshot", { method: "POST", signal })).status;
    },
  });
  if (done)
    notify(
      answer === 204 ? `${node.id} has no new entries since its last snapshot.` : `${node.id} has taken a snapshot.`,
    );
}

/** @param {NodeState} node */
async function reap(node) {
  /** @type {{snapshots_reaped?: number}} */
  let answer = {};
  const done = await ask({
    title: `Reap old snapshots on ${node.id}?`,
    body: el("p", { text: "This deletes snapshots that a newer one has superseded." }),
    action: "Reap",
    name: node.id,
    run: async (signal) => {
      answer = await api.post("../reap", undefined, { signal });
    },
  });
  const number = answer?.snapshots_reaped ?? 0;
  if (done)
    notify(
      number ? `${plural(number, "snapshot")} deleted on ${node.id}.` : `${node.id} has no old snapshots to reap.`,
    );
}

/** @param {NodeState} node @param {ClusterState} state */
async function remove(node, state) {
  const left = state.nodes.filter((one) => one.voter && one.id !== node.id).length;
  const spare = Math.ceil(left / 2) - 1;
  const done = await ask({
    title: `Remove ${node.id} from the cluster?`,
    body: [
      el("p", { text: `The node will no longer receive data or vote. Its data directory is not deleted.` }),
      node.voter &&
        el("p", {
          text: `${plural(left, "voter")} will be left: the cluster then tolerates ${spare > 0 ? plural(spare, "failure") : "no failure"}.`,
        }),
    ],
    action: "Remove",
    danger: true,
    name: node.id,
    run: (signal) => api.request("../remove", { method: "DELETE", json: { id: node.id }, signal }),
  });
  if (done) notify(`${node.id} was removed.`);
}
