// Lists recent writes, previews the undo of one or of all that match, and applies it. One request runs at a time.
import { ApiError, api, can, effectOfError, inWords, session, theDatabase } from "../../lib/api.js";
import { notify } from "../../lib/dialog.js";
import { kConsequences } from "../../lib/effect.js";
import { el } from "../../lib/el.js";
import { plural } from "../../lib/format.js";
import { attention, previewOf, writesTable } from "./undo_views.js";

/**
 * @typedef {import("./undo_views.js").List} List
 * @typedef {import("./undo_views.js").Preview} Preview
 * @typedef {import("../../lib/el.js").Child} Child
 */

const kPlain = { type: "text", spellcheck: false, autocomplete: "off", autocapitalize: "off" };

/** @param {string} text @param {Node} input */
const field = (text, input) => el("label", { class: "field" }, el("span", { text }), input);

/** The inputs that are filled in or checked. @param {HTMLInputElement[]} inputs */
const parametersOf = (inputs) =>
  Object.fromEntries(
    inputs
      .filter((one) => (one.type === "checkbox" ? one.checked : one.value.trim()))
      .map((one) => [one.name, one.type === "checkbox" ? "true" : one.value.trim()]),
  );

/** @param {AbortSignal} signal  aborted when the user leaves the page, which cancels all but a confirmed undo */
export function undoPanel(signal) {
  const text = el("input", { ...kPlain, name: "text", placeholder: "update product price", size: 36 });
  const table = el("input", { ...kPlain, name: "table", size: 14 });
  const user = el("input", { ...kPlain, name: "user", size: 10 });
  const from = el("input", { ...kPlain, name: "from", value: "-1h", size: 12 });
  const to = el("input", { ...kPlain, name: "to", placeholder: "now", size: 12 });
  const search = el("button", { type: "submit", class: "primary", text: "Search" });
  const form = el(
    "form",
    { class: "fields" },
    [field("Statement, or some of its words", text), field("Table", table), field("User", user)],
    [field("From", from), field("To", to), search],
  );
  const status = el("span", { role: "status" });
  const cancel = el("button", { type: "button", text: "Cancel" });
  const working = el("p", { class: "working", hidden: true }, status, " ", cancel);
  const [found, chosen] = [el("div", { class: "stack found" }), el("div", { class: "stack chosen", tabindex: -1 })];
  const results = el("fieldset", { class: "stack" }, found, chosen);
  const element = el(
    "div",
    { class: "stack" },
    el("p", { text: "Try this before a rewind. It keeps all other writes, and the application can keep running." }),
    form,
    results,
    working,
  );

  let running = { key: "", applies: false };
  const interrupt = () =>
    api.post(`../activity/interrupt?cancel_key=${running.key}`, undefined, { keepalive: true, once: true });
  cancel.addEventListener("click", () => interrupt().catch((error) => notify(inWords(error), "warn")));
  signal.addEventListener("abort", () => running.key && !running.applies && interrupt().catch(() => {}));

  /** @param {"writes" | "undo/preview" | "undo"} route @param {Record<string, string>} parameters @param {string} activity */
  const request = async (route, parameters, activity) => {
    running = { key: String(crypto.getRandomValues(new BigUint64Array(1))[0] || 1n), applies: route === "undo" };
    status.textContent = activity;
    working.hidden = false;
    search.disabled = results.disabled = true;
    const path = `../db/history/${route}?${new URLSearchParams({ ...parameters, cancel_key: running.key })}`;
    try {
      return await (running.applies
        ? api.post(path, undefined, { timeout: 0, once: true })
        : api.get(path, { timeout: 0 }));
    } finally {
      running = { key: "", applies: false };
      working.hidden = true;
      search.disabled = results.disabled = false;
    }
  };
  const failure = (/** @type {unknown} */ error) => el("p", { class: "error", role: "alert", text: inWords(error) });
  const showChosen = (/** @type {Child[]} */ ...content) => {
    chosen.replaceChildren(el("div", { class: "stack" }, ...content));
    chosen.focus();
  };

  /** @param {Record<string, string>} selection @param {Preview} preview */
  const apply = async (selection, preview) => {
    try {
      /** @type {Preview & {skipped: string[]}} */
      const result = await request("undo", { ...selection, id: preview.range ?? "" }, "Planning again and applying…");
      const done = `Undid ${plural(result.matches, "write")} in ${theDatabase()}.`;
      if (signal.aborted) notify(done);
      found.replaceChildren();
      const skipped = result.skipped.map((row) => el("p", { class: "error", text: `Skipped: ${row}` }));
      showChosen(
        el("p", {}, el("span", { class: "badge good", text: "Done" }), ` ${done}`),
        attention(result),
        ...skipped,
      );
    } catch (error) {
      if (signal.aborted) notify(`The undo failed: ${inWords(error)}`, "bad");
      if (error instanceof ApiError && error.json?.writes) return showPreview(selection, error.json);
      showChosen(failure(error), el("p", { text: kConsequences[effectOfError(error)] }));
    }
  };

  /** @param {Record<string, string>} selection */
  const options = (selection) => {
    const box = (/** @type {string} */ name) => el("input", { type: "checkbox", name, checked: name in selection });
    const [skip, trust] = [box("skip_conflicts"), box("trust_keys")];
    const tables = el("input", { ...kPlain, name: "skip_tables", value: selection.skip_tables ?? "" });
    const again = () => {
      const kept = Object.entries(selection).filter(
        ([name]) => ![skip, trust, tables].some((one) => one.name === name),
      );
      review({ ...Object.fromEntries(kept), ...parametersOf([skip, trust, tables]) });
    };
    return el(
      "div",
      { class: "stack" },
      el("label", { class: "check" }, skip, "Leave the rows in conflict, and undo the rest (-skip-conflicts)"),
      el("label", { class: "check" }, trust, "Treat rows with the same key as the same row (-trust-keys)"),
      field("Tables to leave as they are, separated by commas (-skip-tables)", tables),
      el("p", {}, el("button", { type: "button", text: "Review again", onclick: again })),
    );
  };
  /** @param {Record<string, string>} selection @param {boolean} open */
  const optionsBlock = (selection, open) =>
    el("details", { open }, el("summary", { text: "Options" }), options(selection));

  /** @param {Record<string, string>} selection @param {Preview} preview */
  const showPreview = (selection, preview) => {
    const label = `Undo ${plural(preview.matches, "write")}`;
    const refusal = session.read_only ? "The console is read-only." : "Applying it also requires the load permission.";
    const button = el("button", {
      type: "button",
      class: "danger",
      text: label,
      onclick: () => apply(selection, preview),
    });
    showChosen(
      previewOf(preview),
      preview.problem ? failure(preview.problem) : el("p", {}, can("load") ? button : refusal),
      optionsBlock(selection, Boolean(preview.problem)),
    );
  };

  /** @param {Record<string, string>} selection */
  const review = async (selection) => {
    chosen.replaceChildren();
    try {
      showPreview(selection, await request("undo/preview", { ...selection, limit: "10" }, "Planning the undo…"));
    } catch (error) {
      showChosen(failure(error), optionsBlock(selection, false));
    }
  };

  const find = async () => {
    const filter = parametersOf([text, table, user]);
    chosen.replaceChildren();
    try {
      /** @type {List} */
      const list = await request("writes", { ...filter, ...parametersOf([from, to]) }, "Searching…");
      const all = () => review({ ...filter, id: list.range ?? "" });
      const none = list.searched
        ? `No write matches, of ${list.searched} in this period.`
        : "There is no write in this period.";
      found.replaceChildren(
        list.matches === 0 ? el("p", { class: "muted", text: none }) : writesTable(list, (id) => review({ id })),
        ...list.notes.map((note) => el("p", { class: "muted", text: note })),
      );
      if (list.matches > 1 && Object.keys(filter).length > 0)
        found.append(
          el("p", {}, el("button", { type: "button", text: `Review all ${list.matches} that match…`, onclick: all })),
        );
    } catch (error) {
      found.replaceChildren(failure(error));
    }
  };
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (!search.disabled) find();
  });
  find();
  return element;
}
