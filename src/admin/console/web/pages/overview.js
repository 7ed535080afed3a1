// The first screen: is my data safe? It never keeps showing a report that it has failed to refresh.
import { api, inWords } from "../lib/api.js";
import { el, setText } from "../lib/el.js";
import { bytes, clock } from "../lib/format.js";
import { icon } from "../lib/icon.js";
import { Findings } from "./cluster/findings.js";
import { judge, withoutReport } from "./overview/verdict.js";

/** @typedef {import("./overview/verdict.js").Check} Check */
/** @typedef {import("../lib/el.js").Child} Child */

const kRefreshMs = 3000;
const kTimeoutMs = 8000;
const kChecking = withoutReport("Checking…", "Waiting for the reports of the nodes.");
const kIcons = /** @type {const} */ ({
  none: "dash",
  good: "check",
  unknown: "question",
  warn: "warning",
  bad: "warning",
});

/** @param {import("../app.js").View} view */
export async function show(view) {
  const checked = el("span", { class: "muted" });
  const verdict = el("section", { role: "status" });
  const cards = el("div", { class: "cards" });
  const findings = new Findings();
  const details = el("div", { class: "details" });
  view.actions.append(checked);
  view.root.append(verdict, cards, findings.root, details);

  /** @param {ReturnType<typeof judge>} shown */
  function draw(shown) {
    const { level, value, detail } = shown.headline;
    verdict.className = `verdict ${level}`;
    update(verdict, [icon(kIcons[level], 36), el("div", {}, el("h2", { text: value }), el("p", { text: detail }))]);
    update(cards, shown.cards.map(card));
    findings.draw(shown.findings);
    const databases = shown.databases.map((one) => [one.name, bytes(one.bytes), ...one.checks.map(badge)]);
    const nodes = shown.nodes.map((one) => [one.id, bytes(one.disk?.capacity), ...one.checks.map(badge)]);
    update(details, [
      table(["Database", "Size", "Copies", "Last backup", "Verified restore"], databases),
      table(["Node", "Disk size", "Disk space", "Certificates"], nodes),
    ]);
  }

  async function refresh() {
    try {
      // Unlike the option `timeout`, this also limits the time for the body.
      const signal = AbortSignal.timeout(kTimeoutMs);
      draw(judge(await api.get("api/safety", { signal, once: true })));
      setText(checked, `Checked at ${clock(Date.now())}`);
    } catch (error) {
      const why = error instanceof DOMException ? "The node did not respond in time." : inWords(error);
      draw(withoutReport("The state of your data is unknown", `${why} Try the console of another node.`));
      setText(checked, "");
    }
  }

  // A hidden page is not refreshed, so its report would be old when it is shown again.
  document.addEventListener("visibilitychange", () => draw(kChecking), { signal: view.signal });
  draw(kChecking);
  while (!view.signal.aborted) {
    if (document.visibilityState === "visible") await refresh();
    await new Promise((resolve) => setTimeout(resolve, kRefreshMs));
  }
}

/** Keeps what is unchanged, for selections and screen readers. @param {Element} parent @param {Element[]} children */
function update(parent, children) {
  children.forEach((child, i) => {
    const old = parent.children[i];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
}

/** @param {Check & {title: string}} check */
const card = ({ title, level, value, detail }) =>
  el(
    "section",
    { class: `panel card ${level}`, "aria-label": title },
    el("h3", {}, icon(kIcons[level]), title),
    el("strong", { text: value }),
    el("p", { class: "muted", text: detail }),
  );

/** @param {Check} check */
const badge = ({ level, value, detail }) => el("span", { class: `badge ${level}`, title: detail, text: value });

/** @param {string[]} titles @param {Child[][]} rows */
function table(titles, rows) {
  const head = titles.map((text) => el("th", { scope: "col", text }));
  const body = rows.map((cells) => el("tr", {}, ...cells.map((cell, i) => el(i === 0 ? "th" : "td", {}, cell))));
  return el(
    "section",
    { class: "panel scroll", tabindex: 0, "aria-label": `${titles[0]}s`, hidden: rows.length === 0 },
    el("table", {}, el("thead", {}, el("tr", {}, head)), el("tbody", {}, body)),
  );
}
