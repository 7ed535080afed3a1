import type { Spool } from "./spool";

const WINDOW_BYTES = 1 << 16;
const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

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
  #window: Buffer = Buffer.alloc(0);
  #at = 0; // in the window

  constructor(
    private readonly spool: Spool,
    private windowBegin = 0,
    private readonly windowBytes = WINDOW_BYTES,
  ) {}

  value(): unknown {
    switch (this.#peek()) {
      case QUOTE:
        return this.#string();
      case OPEN_OBJECT:
        return this.#object();
      case OPEN_ARRAY: {
        const elements = [];
        for (let more = this.#enter("[", "]"); more; more = this.#next("]")) elements.push(this.value());
        return elements;
      }
      default:
        return this.#literal();
    }
  }

  *elements(): Generator<unknown> {
    for (let more = this.#enter("[", "]"); more; more = this.#next("]")) yield this.value();
  }

  #object(): object {
    const members: Record<string, unknown> = {};
    for (let more = this.#enter("{", "}"); more; more = this.#next("}")) {
      const name = String(this.value());
      this.#expect(":");
      members[name] = name === "values" ? this.#skipArray() : this.value();
    }
    return members;
  }

  #skipArray(): Span {
    const begin = this.windowBegin + this.#at;
    this.#expect("[");
    for (let depth = 1; depth > 0; ) {
      const byte = this.#byte(0);
      if (byte === OPEN_ARRAY) depth++;
      if (byte === CLOSE_ARRAY) depth--;
      const length = byte === QUOTE ? this.#stringLength() : 1; // this can move the window
      this.#at += length;
    }
    return { begin, end: this.windowBegin + this.#at };
  }

  #string(): string {
    const text = this.#take(this.#stringLength());
    return text.includes("\\") ? JSON.parse(text) : text.slice(1, -1);
  }

  #stringLength(): number {
    let length = 1;
    for (let byte = this.#byte(1); byte !== QUOTE; byte = this.#byte(length)) length += byte === BACKSLASH ? 2 : 1;
    return length + 1;
  }

  #literal(): unknown {
    let length = 0;
    while (!endsLiteral(this.#byte(length))) length++;
    const text = this.#take(length);
    return /^-?\d+$/.test(text) ? BigInt(text) : JSON.parse(text);
  }

  #enter(opening: string, closing: string): boolean {
    this.#expect(opening);
    return !this.#accept(closing);
  }

  #next(closing: string): boolean {
    if (this.#accept(",")) return true;
    this.#expect(closing);
    return false;
  }

  #expect(character: string): void {
    if (!this.#accept(character)) throw new SyntaxError(`the response lacks a ${character}`);
  }

  #accept(character: string): boolean {
    const found = this.#peek() === character.charCodeAt(0);
    if (found) this.#at++;
    return found;
  }

  #peek(): number {
    while (this.#byte(0) <= SPACE) this.#at++;
    return this.#byte(0);
  }

  #take(length: number): string {
    this.#at += length;
    return this.#window.toString("utf8", this.#at - length, this.#at);
  }

  /** Afterward, the window holds everything from the current position to that byte. */
  #byte(ahead: number): number {
    if (this.#at + ahead >= this.#window.length) {
      this.windowBegin += this.#at;
      this.#at = 0;
      this.#window = this.spool.read(this.windowBegin, Math.max(this.windowBytes, 2 * ahead));
    }
    const byte = this.#window[this.#at + ahead];
    if (byte === undefined) throw new SyntaxError("the response is incomplete");
    return byte;
  }
}

function endsLiteral(byte: number): boolean {
  return byte === COMMA || byte === CLOSE_ARRAY || byte === CLOSE_OBJECT || byte <= SPACE;
}
