// What a column does to the values that are stored in it (https://www.sqlite.org/datatype3.html). Pure.
import { Bytes, fromLiteral, isNumber, Numeral, Real, toLiteral } from "./json64.js";
import { read } from "./parameter.js";

/** @typedef {import("./json64.js").Value} Value */
/** @typedef {Pick<import("./schema.js").Column, "name" | "type" | "affinity">} Column */
/** @typedef {"integer" | "text" | "blob" | "none" | "real" | "numeric"} Affinity  "blob" is "none", declared as BLOB */

/** @param {string} type  as declared @param {boolean} strict @returns {Affinity} */
export function affinityOf(type, strict) {
  if (/int/i.test(type)) return "integer";
  if (/char|clob|text/i.test(type)) return "text";
  if (/blob/i.test(type)) return "blob";
  if (type === "" || (strict && /^any$/i.test(type))) return "none";
  return /real|floa|doub/i.test(type) ? "real" : "numeric";
}

/** The type that the editor selects for a new value. @param {Column} column */
export const typeFor = ({ affinity }) => (affinity === "text" || affinity === "blob" ? affinity : "auto");

/**
 * What the user typed for a column. With `auto`, it is a number only if that number is displayed as it was typed; other
 * input is sent as TEXT, which a numeric column converts.
 * @param {import("./parameter.js").Typed} typed @param {Column} column @returns {Value}
 */
export function typedFor(typed, column) {
  if (typed.type !== "auto") return read(typed, column.name);
  return storedIn(isNumber(typed.text) ? (fromLiteral(typed.text) ?? typed.text) : typed.text, column);
}

/** A number keeps its spelling in a TEXT column. @param {Value} value @param {Column} column @returns {Value} */
export function storedIn(value, { affinity }) {
  if (affinity !== "text") return value;
  if (value instanceof Numeral) return value.text;
  return value instanceof Real || typeof value === "number" || typeof value === "bigint" ? toLiteral(value) : value;
}

/** How the column changes the value or stores it against its type; null if it does neither. @param {Value} value @param {Column} column */
export function warningFor(value, { type, affinity }) {
  const numeric = affinity === "integer" || affinity === "real" || affinity === "numeric";
  if (value instanceof Bytes) return affinity === "blob" || affinity === "none" ? null : `a BLOB, not ${type}`;
  const date = affinity === "numeric" && /date|time/i.test(type) ? dateWarning(value, type) : null;
  if (date !== null) return date;
  if (value instanceof Numeral) return isRounded(value.text) ? kRounded : null;
  if (typeof value === "bigint") return affinity === "real" && isRounded(String(value)) ? kRounded : null;
  if (typeof value !== "string") return null;
  if (affinity === "blob") return "TEXT, not a BLOB";
  if (!numeric) return null;
  const text = value.replace(/^[ \t-\r]+|[ \t-\r]+$/g, "");
  // DATE, JSON and UUID have numeric affinity too, but are meant for text.
  if (!isNumber(text)) return affinity !== "numeric" || /^(num|dec|bool)/i.test(type) ? "TEXT, not a number" : null;
  if (/^(\+|-?0\d)/.test(text)) return "stored as a number, without the leading zeros or plus sign";
  const integer = affinity !== "real" && /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  return !integer && isRounded(text) ? kRounded : null;
}

/** Small numbers are a spreadsheet's days, or 20240131; large ones are Unix times. @param {Value} value @param {string} type */
function dateWarning(value, type) {
  const text = String(value ?? "");
  if (isNumber(text.trim())) return Math.abs(Number(text)) < 1e8 ? kSerialDate : null;
  const whole = !/date|timestamp/i.test(type) && /^\d\d:/.test(text) ? `2000-01-01 ${text}` : text;
  const day = kDate.exec(whole)?.[1];
  return text === "" || (day && new Date(day).toJSON()?.startsWith(day)) ? null : kNotADate;
}

const kDate = /^(\d{4}-\d\d-\d\d)([ T]([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d+)?)?(Z|[+-]\d\d:[0-5]\d)?)?$/;
const kNotADate = "TEXT that SQLite does not read as a date or time (YYYY-MM-DD, HH:MM:SS)";
const kSerialDate = "stored as a number, not as a date or time (YYYY-MM-DD, HH:MM:SS)";
const kRounded = "rounded to a REAL, which holds about 15 digits";

/** Whether a REAL loses digits of this number. @param {string} text */
function isRounded(text) {
  const digits = (/** @type {string} */ number) => number.replace(/e.*|\D/gi, "").replace(/^0+|0+$/g, "");
  const [written, real] = [digits(text), Number(text)];
  if (written === "" || /^-?[19]e999$/.test(text)) return false; // zero; the usual spellings of infinity
  return written !== digits(String(real)) && written !== digits(real.toPrecision(Math.min(written.length, 100)));
}
