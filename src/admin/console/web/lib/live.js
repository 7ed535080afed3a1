// The state of the whole cluster, once a second, as this node sees it. One stream for the page, however many listen;
// none while nobody does or the tab is hidden.
import { checkSession, session } from "./api.js";

/**
 * @typedef {{p50: number, p95: number, p99: number}} Quantiles  microseconds
 *
 * @typedef {object} NodeState  absent members aren't known, for instance of a node that is down
 * @property {string} id
 * @property {string} [api]
 * @property {string} [raft]
 * @property {boolean} voter
 * @property {"leader" | "follower" | "candidate" | "down" | "unknown"} role
 * @property {string} [error]
 * @property {number} [term]
 * @property {string} [voted_for]
 * @property {number} [first]
 * @property {number} [last]
 * @property {number} [commit]
 * @property {number} [applied]
 * @property {number} [durable]
 * @property {number} [applying_ms]  how long the entry on its apply thread has been running, from a second on
 * @property {number} [lag]
 * @property {number} [lag_ms]
 * @property {number} [contact_ms]
 * @property {number} [rtt_us]
 * @property {string} [version]
 * @property {number} [uptime_s]
 * @property {number} [db_bytes]
 * @property {number} [wal_bytes]
 * @property {number} [log_bytes]
 * @property {number} [disk_free]
 * @property {number} [snapshot_age_s]
 * @property {number} [memory]
 * @property {number} [cpu]
 * @property {number} [connections]
 * @property {number} [writes]
 * @property {Record<string, number>} [reads]
 * @property {number} [errors]
 * @property {number} [queue]
 * @property {Quantiles} [write_us]
 * @property {Quantiles} [read_us]
 * @property {Quantiles} [fsync_us]
 * @property {Quantiles} [commit_us]
 *
 * @typedef {{from: string, to: string, append: number, reply: number, heartbeat: number, vote: number,
 *            snapshot: number}} Messages
 *
 * @typedef {object} ClusterState
 * @property {number} at  Unix time in milliseconds
 * @property {string | null} leader
 * @property {number} term
 * @property {{voters: number, up: number, tolerates: number}} quorum
 * @property {NodeState[]} nodes
 * @property {Messages[]} [messages]
 *
 * @typedef {{n: number, at: number, node: string, kind: string, text: string}} LogEvent
 *
 * @typedef {object} Listener
 * @property {(state: ClusterState) => void} [state]
 * @property {(event: LogEvent) => void} [log]
 * @property {(connected: boolean) => void} [connected]
 */

/** @type {Set<Listener>} */
const listeners = new Set();
/** @type {EventSource | null} */
let source = null;
/** @type {ClusterState | null} */
let last = null;
/** @type {boolean | null} */
let connected = null;
/** @type {ReturnType<typeof setTimeout> | undefined} */
let retry;

/** The newest state, if there is one. */
export const latest = () => last;

/**
 * Calls the listener until the signal is aborted; at once with the newest state, if there is one.
 * @param {Listener} listener
 * @param {AbortSignal} [signal]
 */
export function listen(listener, signal) {
  listeners.add(listener);
  signal?.addEventListener("abort", () => {
    listeners.delete(listener);
    update();
  });
  if (last) listener.state?.(last);
  update();
}

/** Opens the stream anew: after a log-in, say. */
export function reconnect() {
  close();
  update();
}

function update() {
  const wanted = listeners.size > 0 && document.visibilityState === "visible";
  if (!wanted) close();
  else if (!source) open();
}

function open() {
  clearTimeout(retry);
  const stream = new EventSource(new URL("api/live", document.baseURI));
  source = stream;
  stream.addEventListener("state", (event) => {
    last = JSON.parse(event.data);
    tell(true);
    for (const listener of listeners) if (last) listener.state?.(last);
  });
  stream.addEventListener("log", (event) => {
    const entry = JSON.parse(event.data);
    for (const listener of listeners) listener.log?.(entry);
  });
  stream.addEventListener("error", () => {
    tell(false);
    // The browser itself gives up after a refusal, and waits long after others.
    stream.close();
    if (source !== stream) return;
    source = null;
    if (session.user !== null) checkSession(); // a stream can't say why it was refused
    clearTimeout(retry);
    retry = setTimeout(update, 1000);
  });
}

function close() {
  clearTimeout(retry);
  source?.close();
  source = null;
}

/** @param {boolean} now */
function tell(now) {
  if (now === connected) return;
  connected = now;
  for (const listener of listeners) listener.connected?.(now);
}

document.addEventListener("visibilitychange", update);
