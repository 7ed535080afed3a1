// "Go to …": one types a few letters of a page or a table and presses Enter. Ctrl+K opens it.
import { el } from "./el.js";

/**
 * @typedef {{text: string, kind: string, run: () => void}} Target
 */

const kShown = 12;

/**
 * @param {Target[]} at_once
 * @param {() => Promise<Target[]>} later  what has to be asked for
 */
export function openPalette(at_once, later) {
  if (document.querySelector("dialog[open]")) return;
  let all = at_once;
  /** @type {Target[]} */
  let found = [];
  let chosen = 0;
  const input = el("input", {
    type: "text",
    placeholder: "Page or table",
    role: "combobox",
    autocomplete: "off",
    spellcheck: false,
    "aria-label": "Go to",
    "aria-controls": "palette-list",
    "aria-expanded": "true",
  });
  const list = el("ul", { id: "palette-list", role: "listbox", "aria-label": "Pages and tables" });
  const dialog = el("dialog", { class: "palette", "aria-label": "Go to" }, input, list);

  const go = (/** @type {Target | undefined} */ target) => {
    if (!target) return;
    dialog.close();
    target.run();
  };
  const draw = () => {
    const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
    found = all.filter((one) => words.every((word) => `${one.text} ${one.kind}`.toLowerCase().includes(word)));
    found = found.slice(0, kShown);
    chosen = Math.max(0, Math.min(chosen, found.length - 1));
    list.replaceChildren(
      ...found.map((one, i) =>
        el(
          "li",
          { id: `palette-${i}`, role: "option", "aria-selected": String(i === chosen), onclick: () => go(one) },
          el("span", { text: one.text }),
          el("small", { text: one.kind }),
        ),
      ),
    );
    if (found.length) input.setAttribute("aria-activedescendant", `palette-${chosen}`);
    else input.removeAttribute("aria-activedescendant");
  };
  input.addEventListener("input", () => {
    chosen = 0;
    draw();
  });
  input.addEventListener("keydown", (event) => {
    const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
    if (step) {
      event.preventDefault();
      chosen = (chosen + step + found.length) % Math.max(1, found.length);
      draw();
    } else if (event.key === "Enter") {
      event.preventDefault();
      go(found[chosen]);
    }
  });
  dialog.addEventListener("click", (event) => {
    if (event.target === dialog) dialog.close();
  });
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  draw();
  dialog.showModal();
  later().then(
    (more) => {
      all = [...all, ...more];
      draw();
    },
    () => {}, // The pages are enough.
  );
}
