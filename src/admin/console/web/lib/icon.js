// The few icons of the console: strokes in a square of 20.
import { svg } from "./el.js";

const kCircle = "M17.5 10a7.5 7.5 0 1 1-15 0 7.5 7.5 0 0 1 15 0z";
const kPaths = {
  check: `${kCircle}M6.5 10.2l2.5 2.5 4.5-5`,
  dash: `${kCircle}M7 10h6`,
  question: `${kCircle}M8 8a2 2 0 1 1 3 1.7c-.7.4-1 .7-1 1.5M10 14v0`,
  backup: "M10 3.5v8M6.8 8.6 10 11.8l3.2-3.2M3.5 12.5v4h13v-4",
  events: "M7 5.5h10M7 10h10M7 14.5h10M3.5 5.5v0M3.5 10v0M3.5 14.5v0",
  more: "M4.5 10v0M10 10v0M15.5 10v0",
  theme: "M10 3a7 7 0 1 0 0 14zM10 3a7 7 0 0 1 0 14",
  user: "M13 6.8a3 3 0 1 1-6 0 3 3 0 0 1 6 0zM4 16.8c.4-3.4 2.8-5 6-5s5.600 1.600 6 5",
  logout: "M12 4H4v12h8M8.500 10h8.500M14 7l3 3-3 3",
  close: "M5 5l10 10M15 5 5 15",
  warning: "M10 3.500 2.500 16.500h15zM10 8.500v3.500M10 14.300v0",
  play: "M6 4l10 6-10 6z",
  pause: "M6.500 4.500v11M13.500 4.500v11",
  copy: "M7 7h9.500v9.500H7zM4 13H3.500V3.500H13V4",
};

/** @typedef {keyof typeof kPaths} IconName */

/**
 * An icon; hidden from screen readers, so whatever holds it needs a text or an `aria-label`.
 * @param {IconName} name
 * @param {number} [size]
 */
export function icon(name, size = 18) {
  return svg(
    "svg",
    { class: "icon", viewBox: "0 0 20 20", width: size, height: size, "aria-hidden": "true" },
    svg("path", { d: kPaths[name] }),
  );
}
