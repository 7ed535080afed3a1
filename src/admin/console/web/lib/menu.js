// A small menu under the button that opens it. Escape, a click elsewhere or a choice closes it.
import { el } from "./el.js";

/**
 * @typedef {{text: string, danger?: boolean, run: () => void}} MenuItem
 * @param {HTMLElement} button
 * @param {() => MenuItem[]} items  asked each time it opens
 */
export function attachMenu(button, items) {
  button.setAttribute("aria-haspopup", "menu");
  button.addEventListener("click", () => {
    const menu = el("div", { class: "menu", role: "menu", popover: "auto" });
    for (const item of items()) {
      menu.append(
        el("button", {
          type: "button",
          role: "menuitem",
          class: item.danger ? "plain bad" : "plain",
          text: item.text,
          onclick: () => {
            menu.hidePopover();
            item.run();
          },
        }),
      );
    }
    menu.addEventListener("toggle", (event) => {
      if (/** @type {ToggleEvent} */ (event).newState !== "closed") return;
      if (menu.contains(document.activeElement) || document.activeElement === document.body) button.focus();
      menu.remove();
    });
    menu.addEventListener("keydown", (event) => {
      const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
      if (!step) return;
      event.preventDefault();
      const all = [...menu.querySelectorAll("button")];
      const at = all.indexOf(/** @type {HTMLButtonElement} */ (document.activeElement));
      all[(at + step + all.length) % all.length]?.focus();
    });
    document.body.append(menu);
    menu.showPopover();
    const place = button.getBoundingClientRect();
    const size = menu.getBoundingClientRect();
    const below = place.bottom + 4 + size.height <= innerHeight;
    menu.style.left = `${Math.max(8, Math.min(place.left, innerWidth - size.width - 8))}px`;
    menu.style.top = `${below ? place.bottom + 4 : Math.max(8, place.top - 4 - size.height)}px`;
    menu.querySelector("button")?.focus();
  });
}
