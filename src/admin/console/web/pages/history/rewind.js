// The form that restores the database in place. It resolves the point with a dry run, asks for a typed confirmation,
// and then sends one request for exactly that index. The request is never retried, and it outlives the page.
import { theDatabase, ApiError, api, effectOfError, inWords, isAbort } from "../../lib/api.js";
import { ask, notify } from "../../lib/dialog.js";
import { editionFindings, findingsHint } from "../../lib/edition.js";
import { kConsequences } from "../../lib/effect.js";
import { el } from "../../lib/el.js";
import { pointText, zoned } from "../../lib/point.js";

/**
 * @typedef {import("../../lib/point.js").Point} Point
 * @typedef {Point & {timeline: string, proven?: boolean}} Restored
 */

/**
 * @param {URLSearchParams} query @param {AbortSignal} [signal]
 * @returns {Promise<{restored: Restored, warning?: string}>}
 */
const restore = (query, signal) =>
  api.post(`../db/history/restore?${query}`, undefined, { signal, timeout: 0, once: true });

/** @param {Restored} restored @param {URLSearchParams} query */
function confirmRewind(restored, query) {
  const warning = (/** @type {string} */ text) => el("p", { class: "error", text });
  return ask({
    title: `Rewind ${theDatabase()}?`,
    body: [
      el(
        "p",
        {},
        "The database on all nodes will be replaced with its state at ",
        el("strong", { text: pointText(restored) }),
        ` of timeline ${restored.timeline}. All later writes will be removed from it.`,
      ),
      query.has("no_undo") ? warning("They may be lost permanently.") : el("p", { text: "You can undo this." }),
      query.has("unproven") && warning("The result may differ from the original state."),
    ],
    action: "Rewind",
    name: "rewind",
    danger: true,
  });
}

/**
 * @param {AbortSignal} signal  aborted when the user leaves the page
 * @param {() => void} changed  called when a restore begins and when it ends
 */
export function rewindForm(signal, changed) {
  const plain = { type: "text", spellcheck: false, autocomplete: "off", autocapitalize: "off" };
  const point = el("input", { ...plain, name: "point", required: true, size: 32 });
  const picker = el("input", { type: "datetime-local", step: 1 });
  const timeline = el("input", { ...plain, name: "timeline", placeholder: "the cluster's own" });
  const unproven = el("input", { type: "checkbox", name: "unproven" });
  const noUndo = el("input", { type: "checkbox", name: "no_undo" });
  const submit = el("button", { type: "submit", class: "primary", text: "Preview…" });
  const outcome = el("div", { class: "stack outcome", role: "status" });
  const field = (/** @type {string} */ text, /** @type {Node} */ input) =>
    el("label", { class: "field" }, el("span", { text }), input);
  const code = (/** @type {string} */ text) => el("code", { text });
  const element = el(
    "form",
    { class: "stack" },
    el("p", { class: "muted", text: "Replaces the database on all nodes with an earlier state, after you confirm." }),
    el(
      "div",
      { class: "fields" },
      field("Point", point),
      field(`Or pick a time (${Intl.DateTimeFormat().resolvedOptions().timeZone})`, picker),
      submit,
    ),
    el(
      "p",
      { class: "muted" },
      ["A point is a time with a zone (", code("2026-03-01 14:05:00Z"), "), a time ago (", code("-15m"), "), "],
      ["a log index (", code("8812"), "), ", code("before:8812"), " or ", code("latest"), "."],
    ),
    el(
      "details",
      {},
      el("summary", { text: "Options" }),
      el(
        "div",
        { class: "stack" },
        field("Timeline", timeline),
        el("label", { class: "check" }, unproven, "Accept a state that cannot be proven (unproven)"),
        el("label", { class: "check" }, noUndo, "Proceed even if the current state is not restorable (no_undo)"),
      ),
    ),
    outcome,
  );

  /** @type {"idle" | "previewing" | "waiting"} */
  let state = "idle";
  let running = false;
  const enter = (/** @type {typeof state} */ next) => {
    state = next;
    submit.disabled = state !== "idle" || running;
    submit.classList.toggle("busy", state === "previewing");
  };

  /** @param {unknown} error @param {string} consequence */
  const report = (error, consequence) => {
    if (signal.aborted) return notify(`${inWords(error)} ${consequence}`, "bad");
    /** @type {Point[]} */
    const nearest = (error instanceof ApiError && error.json?.nearest) || [];
    const choices = nearest.map((one) =>
      el("button", { type: "button", text: `Preview ${pointText(one)}…`, onclick: () => choose(String(one.index)) }),
    );
    outcome.replaceChildren(
      el("p", { class: "error", role: "alert", text: inWords(error) }),
      el("p", { text: consequence }),
      ...(choices.length > 0 ? [el("p", { text: "The nearest restorable points:" }), ...choices] : []),
    );
  };

  /** @param {Restored} target @param {URLSearchParams} query */
  const rewind = async (target, query) => {
    // A point such as -15m has moved since the dry run.
    query.set("at", String(target.index));
    query.set("timeline", target.timeline);
    enter("waiting");
    changed();
    try {
      const { restored, warning } = await restore(query);
      const text = `Rewound to ${pointText(restored)}: ${restored.proven ? "proven" : "not proven"}.`;
      const findings = await editionFindings();
      if (signal.aborted) notify(text);
      if (signal.aborted && findings[0]) notify(findings[0], "warn");
      if (warning) notify(warning, "warn");
      outcome.replaceChildren(
        el("p", { class: "badge good", text: "Done" }),
        el("p", { text }),
        ...findingsHint(findings),
      );
      element.reset();
    } catch (error) {
      const effect = effectOfError(error);
      report(
        error,
        effect !== "unknown"
          ? kConsequences[effect]
          : `The outcome is unknown, and the rewind may still be running. It has succeeded when the History page lists a new rewind that restored index ${target.index}.`,
      );
    }
    enter("idle");
    changed();
  };

  const preview = async () => {
    const query = new URLSearchParams({ at: point.value.trim() });
    if (timeline.value.trim()) query.set("timeline", timeline.value.trim());
    for (const box of [unproven, noUndo]) if (box.checked) query.set(box.name, "");
    outcome.replaceChildren();
    enter("previewing");
    try {
      const { restored } = await restore(new URLSearchParams([...query, ["dry_run", ""]]), signal);
      if ((await confirmRewind(restored, query)) && !signal.aborted) await rewind(restored, query);
    } catch (error) {
      if (!isAbort(error)) report(error, kConsequences.none); // it was a dry run
    }
    enter("idle");
  };

  /** @param {string} text */
  const choose = (text) => {
    if (submit.disabled) return notify("Wait until the current rewind has ended.", "warn");
    point.value = text;
    picker.value = "";
    preview();
  };

  picker.addEventListener("input", () => {
    if (picker.value) point.value = zoned(picker.value);
  });
  point.addEventListener("input", () => {
    picker.value = "";
  });
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    if (!submit.disabled) preview();
  });
  return {
    element,
    /** Whether the response to this form's restore is outstanding. */
    waiting: () => state === "waiting",
    /** @param {boolean} value  whether the cluster is running a restore */
    setRunning(value) {
      running = value;
      enter(state);
    },
    /** @param {string} text  an undo point, which belongs to the cluster's own timeline */
    undo(text) {
      if (!submit.disabled) element.reset();
      choose(text);
    },
  };
}
