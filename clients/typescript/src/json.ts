import type { Spool } from "./spool";

const WINDOW_BYTES = 1 << 16;
const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const ASCII_MAX = 0x7f;
const NULL = Buffer.from("null").readInt32BE();

// A number holds so many digits exactly, and also each of these powers. Their quotient is then rounded correctly.
const EXACT_DIGITS = 15;
const POWERS_OF_TEN = Array.from({ length: EXACT_DIGITS + 1 }, (_, exponent) => Number(`1e${exponent}`));

// Short strings by their hash. The names in responses recur, and decoding one costs more than finding it here.
const RECENT_BYTES_MAX = 32;
const RECENT_COUNT = 1024; // a power of two
const recent = new Array<string>(RECENT_COUNT).fill("");

const NO_BYTES = Buffer.alloc(0);

/** The place of the rows of a result in its response. */
export interface Span {
  begin: number;
  end: number;
}

/**
 * Parses a response piece by piece. JSON.parse needs all of it, rounds integers, and cannot tell 1 from 1.0.
 * Here an integer becomes a bigint, and a member "values" becomes a Span. Malformed input throws a SyntaxError.
 */
export class JsonReader {
  /** Whether the latest cell was a number without a fraction or an exponent. */
  wasInteger = false;
  #window: Buffer = NO_BYTES;
  #at = 0; // in the window

  constructor(
    private readonly spool: Spool,
    private windowBegin = 0,
    private readonly windowBytes = WINDOW_BYTES,
  ) {}

  value(): unknown {
    switch (this.#peek()) {
      case QUOTE:
        return this.#recentString();
      case OPEN_OBJECT:
        return this.#object();
      case OPEN_ARRAY: {
        const elements = [];
        for (let more = this.enterArray(); more; more = this.nextElement()) elements.push(this.value());
        return elements;
      }
      default: {
        const literal = this.#literal();
        return this.wasInteger ? BigInt(literal as number | bigint) : literal;
      }
    }
  }

  /** Like value(), but an integer that a number can hold stays one. */
  cell(): unknown {
    const first = this.#peek();
    if (first !== QUOTE && first !== OPEN_OBJECT && first !== OPEN_ARRAY) return this.#literal();
    const value = first === QUOTE ? this.#string() : this.value();
    this.wasInteger = false;
    return value;
  }

  /** Reads the elements of an array one by one. */
  *elements<T>(read: () => T = () => this.value() as T): Generator<T> {
    for (let more = this.enterArray(); more; more = this.nextElement()) yield read();
  }

  /** Returns whether it has an element. */
  enterArray(): boolean {
    this.#expect(OPEN_ARRAY);
    return !this.#accept(CLOSE_ARRAY);
  }

  /** After an element: returns whether another follows, and otherwise leaves the array. */
  nextElement(): boolean {
    return this.#next(CLOSE_ARRAY);
  }

  #object(): object {
    const members: Record<string, unknown> = {};
    this.#expect(OPEN_OBJECT);
    for (let more = !this.#accept(CLOSE_OBJECT); more; more = this.#next(CLOSE_OBJECT)) {
      if (this.#peek() !== QUOTE) throw lacks(QUOTE);
      const name = this.#recentString();
      this.#expect(COLON);
      members[name] = name === "values" ? this.#skipArray() : this.value();
    }
    return members;
  }

  #skipArray(): Span {
    const begin = this.windowBegin + this.#at;
    this.#expect(OPEN_ARRAY);
    let depth = 1;
    let isInString = false;
    for (; ; this.#extend()) {
      const window = this.#window;
      let at = this.#at;
      for (const end = window.length; at < end && depth > 0;) {
        const byte = window[at++];
        if (byte === QUOTE) isInString = !isInString;
        else if (isInString) at += byte === BACKSLASH ? 1 : 0;
        else if (byte === OPEN_ARRAY) depth++;
        else if (byte === CLOSE_ARRAY) depth--;
      }
      this.#at = at;
      if (depth === 0) return { begin, end: this.windowBegin + at };
    }
  }

  #recentString(): string {
    const window = this.#window;
    const begin = this.#at + 1;
    const limit = Math.min(window.length, begin + RECENT_BYTES_MAX);
    let hash = 0;
    let end = begin;
    for (; end < limit; end++) {
      const byte = window[end] as number;
      if (byte === QUOTE || byte === BACKSLASH || byte > ASCII_MAX) break;
      hash = (hash * 31 + byte) & (RECENT_COUNT - 1);
    }
    if (end === limit || window[end] !== QUOTE) return this.#string();
    this.#at = end + 1;
    const known = recent[hash] as string;
    let isSame = known.length === end - begin;
    for (let i = 0; isSame && i < known.length; i++) isSame = known.charCodeAt(i) === window[begin + i];
    if (!isSame) recent[hash] = window.toString("latin1", begin, end);
    return recent[hash] as string;
  }

  #string(): string {
    for (; ; this.#extend()) {
      const window = this.#window;
      const begin = this.#at;
      let hasEscapes = false;
      for (let at = begin + 1, end = window.length; at < end; at++) {
        const byte = window[at];
        if (byte === BACKSLASH) {
          hasEscapes = true;
          at++;
        } else if (byte === QUOTE) {
          this.#at = at + 1;
          if (hasEscapes) return JSON.parse(window.toString(undefined, begin, at + 1));
          return window.toString(undefined, begin + 1, at); // UTF-8, without looking up that name
        }
      }
    }
  }

  /** Computes short decimal numbers itself. */
  #literal(): unknown {
    for (; ; this.#extend()) {
      const window = this.#window;
      const isNegative = window[this.#at] === MINUS;
      const first = isNegative ? this.#at + 1 : this.#at;
      let mantissa = 0;
      let point = -1;
      let at = first;
      for (const end = window.length; at < end; at++) {
        const byte = window[at] as number;
        if (byte >= ZERO && byte <= ZERO + 9) mantissa = mantissa * 10 + (byte - ZERO);
        else if (byte === POINT && point < 0) point = at;
        else break;
      }
      if (at === window.length) continue;
      const digits = at - first - (point < 0 ? 0 : 1);
      const isDecimal = digits > 0 && point !== first && point !== at - 1 && endsLiteral(window[at] as number);
      if (!isDecimal || digits > EXACT_DIGITS) return this.#otherLiteral();
      this.#at = at;
      this.wasInteger = point < 0;
      if (point < 0) return isNegative ? 0 - mantissa : mantissa; // an integer is never -0
      return (isNegative ? -mantissa : mantissa) / (POWERS_OF_TEN[at - point - 1] as number);
    }
  }

  #otherLiteral(): unknown {
    let length = 0;
    while (!endsLiteral(this.#byte(length))) length++;
    const begin = this.#at;
    this.#at += length;
    this.wasInteger = false;
    if (length === 4 && this.#window.readInt32BE(begin) === NULL) return null;
    const text = this.#window.toString("latin1", begin, this.#at);
    this.wasInteger = /^-?\d+$/.test(text);
    if (!this.wasInteger) return JSON.parse(text);
    return Number.isSafeInteger(Number(text)) ? Number(text) + 0 : BigInt(text);
  }

  #next(closing: number): boolean {
    const byte = this.#peek();
    if (byte !== COMMA && byte !== closing) throw lacks(closing);
    this.#at++;
    return byte === COMMA;
  }

  #expect(byte: number): void {
    if (!this.#accept(byte)) throw lacks(byte);
  }

  #accept(byte: number): boolean {
    const found = this.#peek() === byte;
    if (found) this.#at++;
    return found;
  }

  #peek(): number {
    for (; ; this.#at++) {
      const byte = this.#byte(0);
      if (byte > SPACE) return byte;
    }
  }

  #byte(ahead: number): number {
    while (this.#at + ahead >= this.#window.length) this.#extend();
    return this.#window[this.#at + ahead] as number;
  }

  /** Moves the window to the current position, with more bytes after it than before. */
  #extend(): void {
    const unread = Math.max(0, this.#window.length - this.#at);
    this.windowBegin += this.#at;
    this.#at = 0;
    this.#window = this.spool.read(this.windowBegin, Math.max(this.windowBytes, 2 * unread));
    if (this.#window.length <= unread) throw new SyntaxError("the response is incomplete");
  }
}

function endsLiteral(byte: number): boolean {
  return byte === COMMA || byte === CLOSE_ARRAY || byte === CLOSE_OBJECT || byte <= SPACE;
}

function lacks(byte: number): SyntaxError {
  return new SyntaxError(`the response lacks a ${String.fromCharCode(byte)}`);
}
