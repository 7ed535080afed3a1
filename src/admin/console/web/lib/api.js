// Talks to the node that served this page: sessions, errors in words, time limits.
//
//   import { api, can, session } from "../lib/api.js";
//   const status = await api.get("../status", { signal: view.signal });            // JSON
//   const answer = await api.post("../db/execute", [["DELETE FROM t WHERE id=?", 1]]);
//   const text = await (await api.request("../db/query?q=…")).text();              // to be parsed by json64
//   if (can("execute")) …                                                          // show no button that is refused
//
// Paths are relative to the page, which stands at PREFIX/console/: `api/…` is the console's own part, `../db/query` the
// API that all clients use. What fails throws an ApiError whose `message` is a sentence to be shown. An aborted request
// throws what `fetch` throws (`isAbort` tells).
import { rootOf } from "./databases.js";
import { effectOf, kConsequences, kEffectHeader } from "./effect.js";

/**
 * @typedef {object} Me
 * @property {string} node
 * @property {string} version
 * @property {string} release
 * @property {boolean} auth  whether the node has users at all
 * @property {string | null} user
 * @property {string[]} permissions  `all` stands for every one; without those that a read-only console takes away
 * @property {boolean} read_only
 * @property {boolean} administrator  has `all` for the whole cluster, even if the console is read-only
 * @property {string} csrf
 * @property {string} database  that this console serves
 * @property {boolean} prefixed  whether the node was asked under /d/NAME/
 * @property {string} default_database  of the user; empty: none
 * @property {string[]} databases  those in which the user may open a page
 * @property {string[]} manages  names and patterns of those that the user may create, change and drop
 */

/**
 * @typedef {object} Options
 * @property {string} [method]
 * @property {any} [json]  sent as JSON
 * @property {BodyInit} [body]  sent as it is
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {number} [timeout]  milliseconds until the answer begins; 0: none. 30 s if not given
 * @property {boolean} [once]  do not retry after a 503
 * @property {boolean} [keepalive]  the request outlives the page
 */

export class ApiError extends Error {
  /**
   * @param {string} message @param {number} status  0: there was no answer
   * @param {object} [details]
   * @param {string | null} [details.effect]  as the server states it
   * @param {any} [details.json]  the body of the response, if it is JSON
   * @param {string} [details.code]  of the statement that failed
   */
  constructor(message, status, { effect, json, code } = {}) {
    super(message);
    this.name = "ApiError";
    this.status = status;
    this.json = json;
    this.code = code;
    this.effect = effectOf({ effect, status });
  }
}

/** Also what a node of an earlier release omits. @type {Me} */
const kNobody = {
  node: "",
  version: "",
  release: "",
  auth: false,
  user: null,
  permissions: [],
  read_only: false,
  administrator: false,
  csrf: "",
  database: "main",
  prefixed: false,
  default_database: "",
  databases: [],
  manages: [],
};

/** Who is logged in; set before any page is shown. */
export let session = kNobody;

/** The path under which the cluster's own routes are; null if they cannot be reached from this page. */
export const clusterRoot = () => rootOf(document.baseURI, session);

export const mayListUsers = () => session.auth && session.administrator && clusterRoot() !== null;

/** For texts: "the database", or "the database shop" where there are several. */
export const theDatabase = () =>
  session.database === "main" && session.databases.length < 2 ? "the database" : `the database ${session.database}`;

/**
 * Fires `changed` when somebody logs in or out, and `ended` when a session ends by itself. Before `changed` it fires `user`
 * unless the same user has only logged in again: whatever the page holds of the previous one must go.
 * Fires `databases` when the list of databases has changed.
 */
export const sessionEvents = new EventTarget();

/** Whose data the page holds: also after that user's session has ended. @type {string | null | undefined} */
let owner;

function announce() {
  if (session.user !== owner) sessionEvents.dispatchEvent(new Event("user"));
  owner = session.user;
  sessionEvents.dispatchEvent(new Event("changed"));
}

/**
 * Whether the user may do what needs this permission (names as in the file of users: `query`, `execute` …).
 * @param {string} permission
 */
export function can(permission) {
  return session.permissions.includes("all") || session.permissions.includes(permission);
}

/** @param {unknown} error */
export function isAbort(error) {
  return error instanceof DOMException && error.name === "AbortError";
}

/** What the API says for all clients, as this page says it. @type {Record<string, string>} */
const kSaid = {
  "leader not found":
    "The cluster has no leader. The Cluster page shows why. To read this node's local data, choose the consistency level “none” on the Query page.",
  "transaction left open by the request was rolled back":
    "The transaction was rolled back: it can't stay open while a node runs an older version or the console is read-only. Run it with its COMMIT in one script.",
  "stale read":
    "Stale read: this node's data is older than the requested freshness. Raise the limit or choose another consistency level.",
};

/** @param {string} text  an error of the API */
export const inPlainWords = (text) => kSaid[text] ?? text;

/** Any error as a sentence. @param {unknown} error */
export function inWords(error) {
  return error instanceof Error ? error.message : String(error);
}

/** What a request that threw this did to the database. @param {unknown} error */
export const effectOfError = (error) => (error instanceof ApiError ? error.effect : "unknown");

/** The error of a write, with a warning unless it had no effect. @param {unknown} error */
export function failedWriteInWords(error) {
  if (!(error instanceof ApiError) || error.effect === "none") return inWords(error);
  return `${error.message.replace(/\.?$/, ".")} ${kConsequences[error.effect]}`;
}

export async function loadSession() {
  const before = session;
  session = { ...kNobody, ...(await api.get("api/me", { timeout: 10_000 })) };
  if (before !== kNobody && String(before.databases) !== String(session.databases))
    sessionEvents.dispatchEvent(new Event("databases"));
  if (owner === undefined) owner = session.user;
  return session;
}

/**
 * Asks who is logged in: it keeps a session alive that is used, and notices one that has ended. False: it has.
 */
export async function checkSession() {
  const before = session.user;
  try {
    await loadSession();
  } catch {
    return true; // No answer isn't an end: the next request will say what is wrong.
  }
  if (session.user !== null && session.user !== before) announce(); // in another window
  if (before === null || session.user !== null) return true;
  sessionEvents.dispatchEvent(new Event("ended"));
  return false;
}

/** @param {string} username @param {string} password */
export async function login(username, password) {
  const base = clusterRoot() ?? new URL("..", document.baseURI).pathname; // of the cookie: one login for all databases
  await api.post("api/login", { username, password, base });
  await loadSession();
  announce();
}

export async function logout() {
  await api.post("api/logout", {});
  await loadSession();
  announce();
}

export const api = {
  /** @param {string} path @param {Options} [options] @returns {Promise<any>} */
  get: async (path, options) => parse(await request(path, options)),
  /** @param {string} path @param {any} json @param {Options} [options] @returns {Promise<any>} */
  post: async (path, json, options) => parse(await request(path, { method: "POST", json, ...options })),
  request,
};

/**
 * The answer once its head is here and says success; else an ApiError.
 * @param {string} path
 * @param {Options} [options]
 */
async function request(path, options = {}) {
  const { method = "GET", json, body, headers = {}, signal, timeout = 30_000, once, keepalive } = options;
  const limit = new AbortController();
  const timer = timeout > 0 ? setTimeout(() => limit.abort(), timeout) : undefined;
  const stop = () => limit.abort();
  if (signal?.aborted) stop();
  signal?.addEventListener("abort", stop);
  /** @type {Record<string, string>} */
  const all = { "X-Requested-With": "console", ...headers };
  if (method !== "GET" && session.csrf) all["X-Rqlite-Csrf"] = session.csrf;
  if (json !== undefined) all["Content-Type"] = "application/json";
  try {
    const answer = await (once ? fetch : fetchWhenReady)(new URL(path, globalThis.document?.baseURI), {
      method,
      headers: all,
      body: json === undefined ? body : JSON.stringify(json),
      signal: limit.signal,
      credentials: "same-origin",
      keepalive,
    });
    if (answer.ok) return answer;
    throw await refusal(answer);
  } catch (error) {
    if (error instanceof ApiError || signal?.aborted) throw error;
    if (limit.signal.aborted) throw new ApiError(`No response within ${timeout / 1000} s.`, 0);
    throw new ApiError(`No response from ${session.node || "this node"}. It may be stopped or unreachable.`, 0);
  } finally {
    clearTimeout(timer);
  }
}

const kRetryTime = 20_000;

/**
 * Retries after a 503 with Retry-After, unless it may have had an effect. Older nodes, which do not state the effect,
 * send Retry-After only for a request that they have not run.
 * @param {URL} url @param {RequestInit & {signal: AbortSignal}} init
 */
async function fetchWhenReady(url, init) {
  for (const deadline = performance.now() + kRetryTime; ;) {
    const response = await fetch(url, init);
    const pause = response.status === 503 ? 1000 * Number(response.headers.get("Retry-After")) : 0;
    const effect = response.headers.get(kEffectHeader) ?? "none";
    if (!(pause > 0 && performance.now() + pause <= deadline) || effect !== "none") return response;
    await response.body?.cancel();
    await new Promise((resolve) => {
      setTimeout(resolve, pause);
      init.signal.addEventListener("abort", resolve); // the next fetch then throws
    });
  }
}

/** @param {Response} answer */
async function parse(answer) {
  const text = await answer.text();
  if (!text.trim()) return null;
  try {
    return JSON.parse(text);
  } catch {
    // Some routes answer in words; a cut answer must not look like one.
    if (answer.headers.get("Content-Type")?.includes("json")) throw new ApiError("The response was truncated.", 0);
    return text.trim();
  }
}

/** @type {Record<number, string>} */
const kProxyErrors = {
  413: "The reverse proxy refused the request as too large. Raise its limit (client_max_body_size in nginx).",
  502: "The reverse proxy received no valid response from a node.",
  504: "The reverse proxy timed out waiting for a node.",
};

/**
 * The message for an error response. Nodes never send their errors as HTML, so such a page comes from a proxy.
 * @param {number} status @param {string | null} type  Content-Type @param {string} body
 */
export function errorText(status, type, body) {
  if (type?.includes("html"))
    return `${kProxyErrors[status] ?? "A reverse proxy returned an error page. Check its log."} (HTTP ${status})`;
  let text = body.trim();
  try {
    const { error } = JSON.parse(text);
    if (typeof error === "string") text = error;
  } catch {
    // Not JSON: the text itself.
  }
  if (status === 401 && (!text || text === "Unauthorized"))
    return "Permission denied: your user lacks a permission that this action requires.";
  if (status === 403 && text.includes("-http-allow-origin"))
    return `The node does not know this page's address, so it refused the request as cross-origin. Open the console over HTTPS, or start the nodes with -http-allow-origin ${location.origin}`;
  return inPlainWords(text) || `The request failed (HTTP ${status}).`;
}

/** @param {Response} answer */
async function refusal(answer) {
  const body = await answer.text().catch(() => "");
  const text = errorText(answer.status, answer.headers.get("Content-Type"), body);
  const effect = answer.headers.get(kEffectHeader);
  if (answer.status === 401 && !answer.url.endsWith("api/login") && !(await checkSession()))
    return new ApiError("Your session has ended. Log in again; your work on this page is kept.", 401, { effect });
  try {
    return new ApiError(text, answer.status, { effect, json: JSON.parse(body) });
  } catch {
    return new ApiError(text, answer.status, { effect });
  }
}
