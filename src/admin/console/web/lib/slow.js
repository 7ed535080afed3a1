// The panel that explains a past period (GET /activity/slow). The server ranks and words the causes.
import { api, inWords, isAbort } from "./api.js";
import { el, setText } from "./el.js";

/**
 * @typedef {object} Cause
 * @property {string} summary
 * @property {string} [advice]
 * @property {string} [user]
 * @property {string} [plan]
 * @property {string[]} nodes
 * @property {string[]} statements
 * @property {number} first
 * @property {number} last
 */

const kCauses = 5;

/** @param {number} ms */
const minute = (ms) => new Date(ms).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });

/** @param {Cause} cause @param {(sql: string) => HTMLElement} link */
function item(cause, link) {
  const when = [...new Set([cause.first, cause.last])].map(minute).join(" to ");
  const where = [when, ...cause.nodes.map((id) => `node ${id}`), cause.user && `user ${cause.user}`];
  return el(
    "li",
    {},
    el("strong", { text: cause.summary }),
    el("div", { class: "muted", text: where.filter(Boolean).join(", ") }),
    cause.statements.map((sql) => el("div", {}, link(sql))),
    el("div", { text: cause.plan ? `Plan: ${cause.plan}` : "" }),
    el("div", { text: cause.advice ? `Fix: ${cause.advice}` : "" }),
  );
}

/**
 * @param {AbortSignal} signal
 * @param {(sql: string) => HTMLElement} link
 * @param {(node: {id: string}) => unknown[]} gaps  what is missing of a node, as sentences
 */
export function slowPanel(signal, link, gaps) {
  const ends = ["from", "to"].map((name) => el("input", { type: "datetime-local", name }));
  const causes = el("ol");
  const status = el("p", { class: "muted", "aria-live": "polite" });
  const button = el("button", { type: "button", text: "Explain", onclick: () => explain() });
  const explain = async () => {
    const given = ends.filter((end) => end.value).map((end) => `${end.name}=${new Date(end.value).getTime()}`);
    button.disabled = true;
    causes.replaceChildren();
    try {
      const found = await api.get(`../activity/slow?${given.join("&")}`, { signal, timeout: 10_000 });
      const verdict = found.causes.length > 0 ? "the worst cause first" : "nothing expensive is recorded";
      const period = `${minute(found.from)} to ${minute(found.to)}: ${verdict}.`;
      setText(status, [period, ...found.nodes.flatMap(gaps)].join(" "));
      causes.append(...found.causes.slice(0, kCauses).map((/** @type {Cause} */ cause) => item(cause, link)));
    } catch (error) {
      if (!isAbort(error)) setText(status, inWords(error));
    }
    button.disabled = false;
  };
  void explain();
  const labels = ends.map((end) => el("label", { class: "check" }, end.name, end));
  const header = el("header", {}, el("h2", { text: "What was slow" }), labels, button);
  return el("section", { class: "panel causes", "aria-label": "What was slow" }, header, status, causes);
}
