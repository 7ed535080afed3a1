// Values that people type for parameters and cells.
import { Bytes, isNumber, isTakenForBlob, RawText, Real } from "./json64.js";

/** @typedef {{type: string, text: string}} Typed */

/** What can be chosen; `auto`: a number if it looks like one, else text. */
export const kParameterTypes = {
  auto: "auto",
  text: "text",
  integer: "integer",
  real: "real",
  blob: "BLOB, hex",
  null: "NULL",
};

/**
 * Throws an Error whose text names what is wrong.
 * @param {Typed} typed
 * @param {string} what  its name, for errors
 * @returns {import("./json64.js").Value}
 */
export function parameterValue(typed, what) {
  const value = read(typed, what);
  // The API takes such a text for a BLOB (docs/reference/http.md).
  if (typeof value === "string" && isTakenForBlob(value))
    throw new Error(
      `${what}: the server would read this value as bytes. Choose BLOB, or write it into the statement as a string literal.`,
    );
  return value;
}

/**
 * The same, for values that are written into the statement.
 * @param {Typed} typed
 * @param {string} what
 * @returns {import("./json64.js").Value}
 */
export function read({ type, text }, what) {
  const trimmed = text.trim();
  switch (type) {
    case "null":
      return null;
    case "integer":
      return integer(trimmed, what);
    case "real":
      if (!isNumber(trimmed)) throw new Error(`${what}: “${text}” is not a number.`);
      return new Real(Number(trimmed));
    case "raw":
    case "blob": {
      const hex = trimmed.replace(/^x'(.*)'$/i, "$1").replace(/\s+/g, "");
      if (!/^([0-9a-f]{2})*$/i.test(hex)) throw new Error(`${what}: enter two hex digits for each byte.`);
      return type === "raw" ? RawText.of(Bytes.fromHex(hex)) : Bytes.fromHex(hex);
    }
    case "auto":
      if (/^-?(0|[1-9]\d*)$/.test(text)) {
        const number = BigInt(text);
        if (BigInt.asIntN(64, number) === number) return integer(text, what);
      }
      return isNumber(text) && /^-?(0|[1-9]\d*)\.\d+$/.test(text) ? new Real(Number(text)) : text;
    default:
      return text;
  }
}

/** @param {string} text @param {string} what */
function integer(text, what) {
  if (!/^[+-]?\d+$/.test(text)) throw new Error(`${what}: “${text}” is not an integer.`);
  const number = BigInt(text.replace("+", ""));
  if (BigInt.asIntN(64, number) !== number)
    throw new Error(`${what}: ${text} is outside the range of a 64-bit integer.`);
  return Number.isSafeInteger(Number(number)) ? Number(number) : number;
}

/**
 * A textarea turns CR LF and CR into LF. Applies the one edit that made `shown` out of `text`, and keeps the line breaks
 * outside of it. New ones are CR LF if all others are.
 * @param {string} text @param {string} shown
 */
export function withEdit(text, shown) {
  if (!text.includes("\r")) return shown;
  const before = Array.from(text.match(/\r\n|[^]/g) ?? []);
  const same = (/** @type {number} */ i, /** @type {number} */ j) =>
    (before[i][0] === "\r" ? "\n" : before[i]) === shown[j];
  const length = Math.min(before.length, shown.length);
  let [head, tail] = [0, 0];
  while (head < length && same(head, head)) ++head;
  while (head + tail < length && same(before.length - 1 - tail, shown.length - 1 - tail)) ++tail;
  const typed = shown.slice(head, shown.length - tail);
  const mixed = before.includes("\n") || before.includes("\r");
  return [
    ...before.slice(0, head),
    mixed ? typed : typed.replaceAll("\n", "\r\n"),
    ...before.slice(before.length - tail),
  ].join("");
}
