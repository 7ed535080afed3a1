// The findings of GET /findings, each with its cause and its remedy. Hidden while there are none.
import { api, can } from "../../lib/api.js";
import { el, withCode } from "../../lib/el.js";

/**
 * @typedef {{severity: "warning" | "critical", code: string, area: string, cause: string, remedy: string,
 *   node?: string, database?: string}} Finding
 */

const kRefreshMs = 2000;

export class Findings {
  /** @type {"ok" | "warning" | "critical"} */
  severity = "ok";
  #list = el("ul", { class: "findings" });
  root = el(
    "section",
    { class: "panel found", "aria-label": "Findings", hidden: true },
    el("header", {}, el("h2", { text: "Findings" })),
    this.#list,
  );
  #shown = "";

  /** Refreshes them until the signal aborts. @param {AbortSignal} signal @param {() => void} changed */
  async follow(signal, changed) {
    while (!signal.aborted && can("status")) {
      // The page says by itself when it has lost contact with the node.
      const response = await api.get("../findings", { signal, once: true }).catch(() => null);
      if (response) {
        this.severity = response.severity;
        this.draw(response.findings);
        changed();
      }
      await new Promise((resolve) => setTimeout(resolve, kRefreshMs));
    }
  }

  /** @param {Finding[]} findings */
  draw(findings) {
    if (JSON.stringify(findings) === this.#shown) return;
    this.#shown = JSON.stringify(findings);
    this.root.hidden = findings.length === 0;
    const critical = (/** @type {Finding} */ finding) => Number(finding.severity === "critical");
    this.#list.replaceChildren(
      ...[...findings]
        .sort((a, b) => critical(b) - critical(a))
        .map((finding) =>
          el(
            "li",
            {},
            el("span", { class: `badge ${critical(finding) ? "bad" : "warn"}`, text: finding.severity }),
            withCode(` ${finding.area}: ${finding.cause}`),
            el("p", { class: "muted" }, withCode(finding.remedy)),
          ),
        ),
    );
  }
}
