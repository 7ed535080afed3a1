// What a state of the cluster means, in words. No DOM: values in, texts out.
import { count, duration, list, plural } from "../../lib/format.js";

/** @typedef {import("../../lib/live.js").ClusterState} ClusterState */
/** @typedef {import("../../lib/live.js").NodeState} NodeState */
/** @typedef {"leader" | "good" | "lagging" | "candidate" | "down"} Health */

// Below these a follower counts as up to date: heartbeats and a busy leader's newest entries are always under way.
const kLagMs = 1000;
const kContactMs = 1500;
const kStalledMs = 5000; // of one write on the apply thread
const kCloseMs = 300; // what is under way: no words change for it every second

/** @param {NodeState} node @returns {Health} */
export function health(node) {
  if (node.role === "down") return "down";
  if (node.role === "leader") return "leader";
  if (node.role === "candidate") return "candidate";
  if (node.role === "unknown" || (node.lag_ms ?? 0) > kLagMs || (node.contact_ms ?? 0) > kContactMs) return "lagging";
  return "good";
}

/** The role as people say it. @param {NodeState} node */
export function roleWord(node) {
  if (node.role === "unknown") return "no response";
  if (node.role === "follower" && !node.voter) return "read replica";
  return node.role;
}

/** Whether its database has all but what is under way. @param {NodeState} node */
export const isClose = (node) => !node.lag || (health(node) === "good" && (node.lag_ms ?? 0) < kCloseMs);

/** How far it is behind: "12 entries (40 ms)". @param {NodeState} node */
export function behind(node) {
  if (node.lag === undefined) return "–";
  const entries = plural(node.lag, "entry", "entries");
  return node.lag_ms ? `${entries} (${duration(node.lag_ms)})` : entries;
}

/** What is the matter with a node that lags. @param {NodeState} node */
function trouble(node) {
  if (node.role !== "unknown" && !node.lag) return `has had no contact with a leader for ${duration(node.contact_ms)}`;
  const late = node.lag ? `is ${behind(node)} behind` : "";
  return node.role === "unknown" ? ["is not responding", late].filter(Boolean).join(" and ") : late;
}

/**
 * What happens now, in a few sentences.
 * @param {ClusterState} state
 * @param {number | undefined} since  when the leader began to lead, as far as known
 */
export function story(state, since) {
  const by = (/** @type {Health} */ wanted) => state.nodes.filter((node) => health(node) === wanted);
  const ids = (/** @type {NodeState[]} */ nodes) => list(nodes.map((node) => node.id));
  const says = [];
  if (state.leader) {
    const age = since === undefined ? 0 : state.at - since;
    const leads = age < 3000 ? "is the leader" : `has been the leader for ${duration(age)}`;
    says.push(`${state.leader} ${leads} (term ${count(state.term)}).`);
  } else {
    const asking = by("candidate");
    const votes = asking.length
      ? ` ${ids(asking)} ${asking.length === 1 ? "is" : "are"} requesting votes in term ${count(state.term)}.`
      : "";
    says.push(`There is no leader.${votes}`);
  }
  const good = by("good");
  if (good.length && state.leader) {
    const late = Math.max(...good.map((node) => (isClose(node) ? 0 : (node.lag ?? 0))));
    const far = late === 0 ? "up to date" : `at most ${plural(late, "entry", "entries")} behind`;
    says.push(`${ids(good)} ${good.length === 1 ? "is" : "are"} ${far}.`);
  }
  for (const node of by("lagging")) says.push(`${node.id} ${trouble(node)}.`);
  for (const node of by("down")) says.push(`${node.id} is down${node.lag ? `, ${behind(node)} behind` : ""}.`);
  return says.join(" ");
}

/**
 * Whether the cluster takes writes, and stands the loss of more nodes.
 * @param {ClusterState} state
 * @param {"ok" | "warning" | "critical"} [severity]  of the worst finding
 * @returns {{kind: "good" | "warn" | "bad", word: string, text: string, stalled?: boolean}}
 */
export function quorum(state, severity = "ok") {
  const { voters, up, tolerates } = state.quorum;
  const majority = Math.floor(voters / 2) + 1;
  const who = up === voters ? plural(voters, "voter") : `${up} of ${plural(voters, "voter")} up`;
  if (up < majority) {
    const missing = majority - up;
    return {
      kind: "bad",
      word: "No quorum",
      text: `${who}, ${majority} required: writes fail with 503 until ${missing === 1 ? "one more is" : `${missing} more are`} back.`,
    };
  }
  if (!state.leader)
    return {
      kind: "bad",
      word: "Election",
      text: `${who}. A leader election is in progress; writes may fail with 503 until it ends.`,
    };
  const stalled = state.nodes.filter((node) => (node.applying_ms ?? 0) >= kStalledMs);
  const leader = stalled.find((node) => node.id === state.leader);
  if (leader) {
    const text = `${who}. One write has been running for ${duration(leader.applying_ms)}, and all others wait for it.`;
    return { kind: "bad", word: "Writes blocked", text, stalled: true };
  }
  if (stalled.length > 0) {
    const text = `${who}. One write has been running on ${list(stalled.map((node) => node.id))} for over 5 s.`;
    return { kind: "warn", word: "Apply stalled", text, stalled: true };
  }
  if (severity === "critical") return { kind: "bad", word: "Needs attention", text: `${who}. See the findings below.` };
  if (up < voters) {
    const more = tolerates > 0 ? `tolerates ${plural(tolerates, "more failure")}` : "tolerates no further failure";
    return { kind: "warn", word: "Degraded", text: `${who}, ${more}.` };
  }
  if (tolerates === 0) return { kind: "warn", word: "No redundancy", text: `${who}, tolerates no failure.` };
  if (severity !== "ok") return { kind: "warn", word: "Needs attention", text: `${who}. See the findings below.` };
  return { kind: "good", word: "Healthy", text: `${who}, tolerates ${plural(tolerates, "failure")}.` };
}
