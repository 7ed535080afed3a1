// How one value of SQLite looks: in a cell, and as a whole in a dialog.
import { notify } from "./dialog.js";
import { el } from "./el.js";
import { Bytes, RawText, Real } from "./json64.js";
import { save } from "./save.js";

/** @typedef {import("./json64.js").Value} Value */

const kCellChars = 300; // more don't fit into any cell

/** @param {Value} value @returns {"null" | "integer" | "real" | "text" | "blob"} */
export function typeOf(value) {
  if (value === null) return "null";
  if (value instanceof Real) return "real";
  if (value instanceof Bytes) return "blob";
  return typeof value === "string" || value instanceof RawText ? "text" : "integer";
}

/** The value as text; a BLOB as hex digits. @param {Value} value */
export function plain(value) {
  if (value === null) return "NULL";
  return value instanceof Bytes ? value.hex() : String(value);
}

/** @param {number} bytes */
export function inBytes(bytes) {
  if (bytes < 1000) return `${bytes} B`;
  const unit = Math.min(Math.floor(Math.log10(bytes) / 3), 5);
  const size = bytes / 1000 ** unit;
  return `${size < 10 ? size.toFixed(1) : Math.round(size)} ${["B", "kB", "MB", "GB", "TB", "PB"][unit]}`;
}

/** Fills a cell. Its class tells the type: NULL is not the text "NULL". @param {HTMLElement} cell @param {Value} value */
export function fillCell(cell, value) {
  const type = typeOf(value);
  cell.classList.add(`is-${type}`);
  if (value instanceof Bytes) {
    cell.textContent = value.hex(kCellChars / 4) || "empty";
    cell.append(el("span", { class: "size", text: inBytes(value.size) }));
  } else {
    const text = plain(value);
    const shown = text.length > kCellChars ? `${text.slice(0, kCellChars)}…` : text;
    cell.textContent = shown.replace(/\r?\n|\r/g, "↵").replaceAll("\0", "␀");
  }
}

/** Shows all of a value, to be read, copied and saved. @param {string} title @param {Value} value */
export function showValue(title, value) {
  const type = typeOf(value);
  const text = value instanceof Bytes ? lines(value.hex(65_536)) : plain(value);
  const json = type === "text" ? prettyJson(text) : null;
  const shown = el("pre", {
    class: `whole is-${type}`,
    tabIndex: 0,
    dir: "auto",
    text: json ?? text.replaceAll("\0", "␀"),
  });
  const size =
    value instanceof Bytes
      ? `${inBytes(value.size)}${value.size > 65_536 ? ", the first 65,536 bytes are shown" : ""}`
      : type === "text"
        ? `${text.length.toLocaleString("en")} characters${value instanceof RawText ? ", not valid UTF-8" : ""}`
        : "";
  const copy = el("button", {
    type: "button",
    text: "Copy",
    onclick: () => copyText(value instanceof Bytes ? value.hex() : text),
  });
  const bytes = value instanceof RawText ? value.bytes : value;
  const download = el("button", {
    type: "button",
    text: "Download",
    onclick: () => save(bytes instanceof Bytes ? bytes.array() : text, `${title}${type === "blob" ? ".bin" : ".txt"}`),
  });
  const close = el("button", { type: "button", class: "primary", text: "Close" });
  const dialog = el(
    "dialog",
    { class: "wide", "aria-label": title },
    el(
      "header",
      { class: "dialog-head" },
      el("h2", { text: title }),
      el("span", { class: "muted", text: `${type.toUpperCase()} ${size}` }),
    ),
    shown,
    el("div", { class: "buttons" }, (type === "text" || type === "blob") && download, copy, close),
  );
  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  close.focus();
}

/** @param {string} text @param {string | null} [changes]  how it differs from what is shown */
export async function copyText(text, changes = null) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Without HTTPS browsers have no clipboard; the old way still works.
    const area = el("textarea", { value: text, class: "offscreen" });
    (document.querySelector("dialog[open]") ?? document.body).append(area);
    const before = document.activeElement;
    area.select();
    const done = document.execCommand("copy");
    area.remove();
    if (before instanceof HTMLElement) before.focus();
    if (!done) return notify("The browser denied access to the clipboard.", "bad");
  }
  notify(changes ? `Copied. ${changes} Open a cell to copy it unchanged.` : "Copied", changes ? "warn" : "good");
}

/** @param {string} hex */
function lines(hex) {
  return (hex.match(/.{1,64}/g) ?? ["(no bytes)"]).map((line) => (line.match(/.{1,8}/g) ?? []).join(" ")).join("\n");
}

/** @param {string} text */
function prettyJson(text) {
  if (!/^\s*[[{]/.test(text) || text.length > 1e6) return null;
  try {
    const pretty = JSON.stringify(JSON.parse(text), null, 2);
    // Only if nothing is lost: JSON.parse rounds large numbers.
    return pretty.replace(/\s/g, "") === text.replace(/\s/g, "") ? pretty : null;
  } catch {
    return null;
  }
}
