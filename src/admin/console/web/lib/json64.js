// The values of SQLite in JavaScript, and the JSON that keeps them apart (`exact` in docs/reference/http.md).
//
//   INTEGER  number, or bigint beyond 2^53        REAL  Real: 1.0 isn't 1
//   TEXT     string, or RawText if not UTF-8      BLOB  Bytes
//   NULL     null
//
// JSON.parse rounds 9223372036854775807 and takes 1.0 for 1, so answers with values go through `parse`.

export class Real {
  /** @param {number} value */
  constructor(value) {
    this.value = value;
  }
  toString() {
    if (!Number.isFinite(this.value)) return this.value > 0 ? "Inf" : "-Inf";
    const text = Object.is(this.value, -0) ? "-0" : String(this.value);
    return /^-?\d+$/.test(text) ? `${text}.0` : text;
  }
}

/** A number of an imported file that a Real would spell differently: 3.10, 1e3, or more digits than it holds. */
export class Numeral extends Real {
  /** @param {string} text */
  constructor(text) {
    super(Number(text));
    this.text = text;
  }
  toString() {
    return this.text;
  }
}

export class Bytes {
  /** @param {string} base64 */
  constructor(base64) {
    this.base64 = base64;
  }
  get size() {
    const { base64 } = this;
    return (base64.length / 4) * 3 - (base64.endsWith("==") ? 2 : base64.endsWith("=") ? 1 : 0);
  }
  /** @param {number} [limit]  bytes to be shown at most */
  hex(limit = Number.POSITIVE_INFINITY) {
    // Four characters stand for three bytes.
    const begin = atob(Number.isFinite(limit) ? this.base64.slice(0, Math.ceil(limit / 3) * 4) : this.base64);
    let out = "";
    for (let i = 0; i < Math.min(begin.length, limit); ++i) out += begin.charCodeAt(i).toString(16).padStart(2, "0");
    return out;
  }
  array() {
    return Uint8Array.from(atob(this.base64), (character) => character.charCodeAt(0));
  }
  /** @param {Uint8Array} bytes */
  static of(bytes) {
    let text = "";
    for (let i = 0; i < bytes.length; i += 32_768) text += String.fromCharCode(...bytes.subarray(i, i + 32_768));
    return new Bytes(btoa(text));
  }
  /** @param {string} hex  an even number of digits */
  static fromHex(hex) {
    return Bytes.of(new Uint8Array(hex.length / 2).map((_, i) => Number.parseInt(hex.slice(2 * i, 2 * i + 2), 16)));
  }
}

/** TEXT that is not valid UTF-8. SQLite stores it, but JSON can't carry it. */
export class RawText {
  /** @param {Bytes} bytes */
  constructor(bytes) {
    this.bytes = bytes;
  }
  toString() {
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.bytes.array());
  }
  /** The TEXT with these bytes: a string if they are UTF-8. @param {Bytes} bytes */
  static of(bytes) {
    try {
      return kUtf8.decode(bytes.array());
    } catch {
      return new RawText(bytes);
    }
  }
}

const kUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** @typedef {null | string | number | bigint | Real | Bytes | RawText} Value */

/** Whether SQLite would take this text for a number. @param {string} text */
export const isNumber = (text) => /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text);

/** How SQL spells a value that needs no quotes in CSV. @param {Exclude<Value, null | string>} value @returns {string} */
export function toLiteral(value) {
  if (value instanceof Bytes) return `x'${value.hex()}'`;
  if (value instanceof RawText) return `CAST(${toLiteral(value.bytes)} AS TEXT)`;
  if (!(value instanceof Real)) return String(value);
  return Number.isFinite(value.value) ? String(value) : value.value > 0 ? "9e999" : "-9e999";
}

/** The value that `toLiteral` spells so, or null. @param {string} text @returns {Value} */
export function fromLiteral(text) {
  if (!isNumber(text)) {
    const found = /^x'([0-9a-f]*)'$|^CAST\(x'([0-9a-f]*)' AS TEXT\)$/i.exec(text);
    const hex = found?.[1] ?? found?.[2];
    if (hex === undefined || hex.length % 2 !== 0) return null;
    return found?.[1] === undefined ? RawText.of(Bytes.fromHex(hex)) : Bytes.fromHex(hex);
  }
  const number = Number(text);
  const integer = () => (Number.isSafeInteger(number) ? number : BigInt.asIntN(64, BigInt(text)));
  const value = /[.e]/i.test(text) ? new Real(number) : integer();
  return toLiteral(value) === text ? value : null;
}

const kNumber = /-?\d+(\.\d+)?([eE][+-]?\d+)?/y;
const kBlanks = /[ \t\r\n]*/y;

/**
 * JSON.parse for exact answers. Throws a SyntaxError.
 * @param {string} text
 * @returns {any}
 */
export function parse(text) {
  let at = 0;
  const value = next();
  skip();
  if (at !== text.length) bad();
  return value;

  function skip() {
    if (text.charCodeAt(at) > 32) return;
    kBlanks.lastIndex = at;
    at += kBlanks.exec(text)?.[0].length ?? 0;
  }
  /** Takes the mark if it comes next. @param {string} mark */
  function ends(mark) {
    skip();
    if (text[at] !== mark) return false;
    ++at;
    return true;
  }
  /** Behind an element: whether there is another one. @param {string} end */
  function goesOn(end) {
    if (ends(",")) return true;
    return ends(end) ? false : bad();
  }
  /** @returns {never} */
  function bad() {
    throw new SyntaxError(at >= text.length ? "the response was truncated" : `invalid JSON at character ${at}`);
  }
  /** @param {string} word @param {any} meaning */
  function constant(word, meaning) {
    if (!text.startsWith(word, at)) bad();
    at += word.length;
    return meaning;
  }
  function string() {
    const begin = at;
    let end = text.indexOf('"', begin + 1);
    if (end < 0) bad();
    const first = text.indexOf("\\", begin + 1);
    if (first < 0 || first > end) {
      at = end + 1;
      return text.slice(begin + 1, end);
    }
    for (end = first; text[end] !== '"'; end += text[end] === "\\" ? 2 : 1) if (end >= text.length) bad();
    at = end + 1;
    return /** @type {string} */ (JSON.parse(text.slice(begin, at)));
  }
  function number() {
    kNumber.lastIndex = at;
    const found = kNumber.exec(text);
    if (!found) return bad();
    at += found[0].length;
    const value = Number(found[0]);
    if (found[1] || found[2]) return new Real(value);
    return Number.isSafeInteger(value) ? value : BigInt(found[0]);
  }
  /** @returns {any} */
  function next() {
    skip();
    switch (text[at]) {
      case '"':
        return string();
      case "[":
        return list();
      case "{":
        return object();
      case "n":
        return constant("null", null);
      case "t":
        return constant("true", true);
      case "f":
        return constant("false", false);
      default:
        return number();
    }
  }
  function list() {
    /** @type {any[]} */
    const out = [];
    ++at;
    if (ends("]")) return out;
    do out.push(next());
    while (goesOn("]"));
    return out;
  }
  function object() {
    /** @type {Record<string, any>} */
    const out = {};
    ++at;
    if (ends("}")) return out;
    do {
      skip();
      if (text[at] !== '"') bad();
      const name = string();
      if (!ends(":")) bad();
      out[name] = next();
    } while (goesOn("}"));
    return typeof out.blob === "string" && Object.keys(out).length === 1 ? new Bytes(out.blob) : out;
  }
}

/**
 * JSON for a request: parameters of statements keep their types. (A TEXT that looks like x'00ff' is a BLOB to the API:
 * `isTakenForBlob`.)
 * @param {any} value
 * @returns {string}
 */
export function stringify(value) {
  if (typeof value === "bigint") return String(value);
  if (value instanceof Real) return Number.isFinite(value.value) ? String(value) : value.value > 0 ? "1e999" : "-1e999";
  if (value instanceof Bytes) return `[${value.array().join(",")}]`;
  if (Array.isArray(value)) return `[${value.map(stringify).join(",")}]`;
  if (value !== null && typeof value === "object") {
    return `{${Object.entries(value)
      .map(([name, one]) => `${JSON.stringify(name)}:${stringify(one)}`)
      .join(",")}}`;
  }
  return JSON.stringify(value);
}

/** @param {string} text */
export function isTakenForBlob(text) {
  return /^x'([0-9a-f]{2})*'$/i.test(text);
}
