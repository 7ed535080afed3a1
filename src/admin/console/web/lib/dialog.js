// Dialogs and short notices.
import { failedWriteInWords, inWords, isAbort } from "./api.js";
import { kStillRunning } from "./effect.js";
import { el } from "./el.js";

/**
 * @typedef {object} Question
 * @property {string} title  what is about to happen, as a question or an order
 * @property {import("./el.js").Child | import("./el.js").Child[]} [body]  what it means
 * @property {string} action  the button's text: a verb
 * @property {string} [name]  must be typed before the button works: for what can't be undone
 * @property {boolean} [danger]
 * @property {(signal: AbortSignal) => Promise<unknown>} [run]  done while the dialog stays open; its error is shown there
 * @property {boolean} [reads]  `run` changes nothing on the server, so Cancel stops it
 */

/**
 * Asks; true when it was confirmed (and `run` succeeded), false when the user changed their mind.
 * @param {Question} question
 * @returns {Promise<boolean>}
 */
export function ask({ title, body, action, name, danger, run, reads }) {
  const abort = new AbortController();
  const error = el("p", { class: "error", role: "alert", hidden: true });
  const confirm = el("button", { class: danger ? "danger" : "primary", type: "submit", text: action });
  const cancel = el("button", { type: "button", text: "Cancel" });
  const input = el("input", { type: "text", autocomplete: "off", spellcheck: false, autocapitalize: "off" });
  const form = el(
    "form",
    { method: "dialog" },
    el("h2", { text: title }),
    el("div", { class: "dialog-body" }, body),
    name !== undefined &&
      el("label", { class: "field" }, el("span", {}, "Type ", el("code", { text: name }), " to confirm"), input),
    error,
    el("div", { class: "buttons" }, cancel, confirm),
  );
  const dialog = el("dialog", { "aria-label": title }, form);
  const check = () => {
    confirm.disabled = name !== undefined && input.value !== name;
  };
  check();
  input.addEventListener("input", check);

  return new Promise((resolve) => {
    const close = (/** @type {boolean} */ result) => {
      abort.abort();
      dialog.close();
      dialog.remove();
      resolve(result);
    };
    let running = false;
    const dismiss = () => {
      if (running && !reads) notify(`“${title}” was already sent. ${kStillRunning}`, "warn");
      close(false);
    };
    cancel.addEventListener("click", dismiss);
    dialog.addEventListener("cancel", (event) => {
      event.preventDefault();
      dismiss();
    });
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      if (confirm.disabled || running) return;
      if (!run) return close(true);
      confirm.disabled = true;
      confirm.classList.add("busy");
      error.hidden = true;
      running = true;
      try {
        await run(abort.signal);
        close(true);
      } catch (failure) {
        running = false;
        if (isAbort(failure)) return;
        error.textContent = reads ? inWords(failure) : failedWriteInWords(failure);
        error.hidden = false;
        confirm.classList.remove("busy");
        check();
      }
    });
    document.body.append(dialog);
    dialog.showModal();
    (name === undefined ? confirm : input).focus();
  });
}

/**
 * A line at the page's edge that goes away by itself; errors and warnings stay until they are closed.
 * @param {string} text
 * @param {"good" | "warn" | "bad"} [kind]
 */
export function notify(text, kind = "good") {
  const close = el("button", { class: "plain", type: "button", "aria-label": "Close", text: "×" });
  const line = el("div", { class: `notice ${kind}` }, el("span", { text }), close);
  close.addEventListener("click", () => line.remove());
  document.getElementById("notices")?.append(line);
  if (kind === "good") setTimeout(() => line.remove(), 5000);
}
