// Files that the browser saves.
import { el } from "./el.js";

/** A name that every system takes, whatever a table is called. @param {string} text */
export function safeFileName(text) {
  const clean = text
    .normalize("NFC")
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is taken out
    .replace(/[\x00-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202f\u2066-\u2069\ufeff<>:"/\\|?*]+/g, "_")
    .replace(/^[.\s]+|[.\s]+$/g, "")
    .slice(0, 100);
  return /^(|con|prn|aux|nul|com\d|lpt\d)(\..*)?$/i.test(clean) ? `_${clean}` : clean;
}

/** @param {BlobPart | Blob} content @param {string} fileName */
export function save(content, fileName) {
  const url = URL.createObjectURL(
    content instanceof Blob ? content : new Blob([content], { type: "application/octet-stream" }),
  );
  const link = el("a", { href: url, download: safeFileName(fileName) });
  link.click();
  // The browser reads it after the click.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
