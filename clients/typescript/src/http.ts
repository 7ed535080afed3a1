// Reads one HTTP/1.1 response (RFC 9112). It does no I/O.

import type { Spool } from "./spool";

const LINES_BYTES_MAX = 1 << 16; // of the head, or between two chunks
const TEXT_BYTES = 512; // decoded at once; enough for a node's head
const STATUS_LINE = /^HTTP\/1\.[01] [1-5]\d\d(?: |$)/;
const USED_HEADER =
  /^(?:content-length|transfer-encoding|connection|retry-after|x-rqlite-(?:cause|effect|overloaded|lost)):/i;
const CHUNK_SIZE = /^[0-9a-f]{1,13}[ \t]*(?:;|$)/i;

type State = "status" | "headers" | "body" | "chunk size" | "chunk" | "chunk end" | "trailers" | "complete";

export interface Response {
  status: number;
  cause: string;
  effect: string;
  lost: string; // X-Rqlite-Lost
  isBusy: boolean; // the node works, and asks for a pause
}

/** Appends the body to the spool. Malformed input throws an Error. */
export class ResponseParser implements Response {
  status = 0;
  cause = "";
  effect = "";
  lost = "";
  /** Whether the connection can take another request after the complete response. */
  keepsAlive = false;
  #asksForPause = false;
  #state: State = "status";
  #isChunked = false;
  #remaining = Infinity; // bytes of the body or the chunk; without a length, the body ends with the connection
  #partialLine = "";
  #linesBytes = 0;

  constructor(private readonly into: Spool) {}

  get isBusy(): boolean {
    return this.status === 503 && this.effect === "none" && this.#asksForPause;
  }

  get endsWithConnection(): boolean {
    return this.#state === "body" && this.#remaining === Infinity;
  }

  /** Takes the first `length` bytes, and keeps no reference to them. Returns whether the response is complete. */
  feed(bytes: Buffer, length: number): boolean {
    let at = 0;
    while (at < length && this.#state !== "complete") {
      at = this.#isInData() ? this.#readData(bytes, at, length) : this.#readLines(bytes, at, length);
    }
    if (at < length) this.keepsAlive = false; // no request has asked for the rest
    return this.#state === "complete";
  }

  #isInData(): boolean {
    return this.#state === "body" || this.#state === "chunk";
  }

  #readData(bytes: Buffer, begin: number, length: number): number {
    const end = Math.min(length, begin + this.#remaining);
    this.into.append(bytes, begin, end);
    this.#remaining -= end - begin;
    this.#linesBytes = 0;
    if (this.#remaining === 0) this.#state = this.#state === "body" ? "complete" : "chunk end";
    return end;
  }

  #readLines(bytes: Buffer, begin: number, length: number): number {
    const text = bytes.toString("latin1", begin, Math.min(length, begin + TEXT_BYTES));
    let at = 0;
    while (at < text.length && !this.#isInData() && this.#state !== "complete") {
      const newline = text.indexOf("\n", at);
      const line = this.#partialLine + text.slice(at, newline < 0 ? text.length : newline);
      this.#partialLine = newline < 0 ? line : "";
      at = newline < 0 ? text.length : newline + 1;
      if (newline >= 0) this.#takeLine(line.endsWith("\r") ? line.slice(0, -1) : line);
    }
    this.#linesBytes += at;
    if (this.#linesBytes > LINES_BYTES_MAX) throw malformed(`more than ${LINES_BYTES_MAX} bytes of headers`);
    return begin + at;
  }

  #takeLine(line: string): void {
    if (line.includes("\r")) throw malformed("a carriage return within a line");
    switch (this.#state) {
      case "status":
        if (line) this.#takeStatus(line);
        break;
      case "headers":
        if (!line) this.#beginBody();
        else if (this.status >= 200) this.#takeHeader(line);
        break;
      case "chunk size":
        if (!CHUNK_SIZE.test(line)) throw malformed("an invalid chunk size");
        this.#remaining = Number.parseInt(line, 16);
        this.#state = this.#remaining > 0 ? "chunk" : "trailers";
        break;
      case "chunk end":
        if (line) throw malformed("a chunk that exceeds its size");
        this.#state = "chunk size";
        break;
      default:
        if (!line) this.#state = "complete";
    }
  }

  #takeStatus(line: string): void {
    if (!STATUS_LINE.test(line)) throw malformed("no status line");
    this.status = Number(line.slice(9, 12));
    this.keepsAlive = line[7] === "1";
    this.#state = "headers";
  }

  #takeHeader(line: string): void {
    const colon = line.indexOf(":");
    if (colon <= 0) throw malformed("a header without a name");
    if (!USED_HEADER.test(line)) return;
    const value = line.slice(colon + 1).trim();
    switch (line.slice(0, colon).toLowerCase()) {
      case "content-length":
        if (!/^\d{1,15}$/.test(value) || this.#remaining !== Infinity) throw malformed("an invalid Content-Length");
        this.#remaining = Number(value);
        break;
      case "transfer-encoding":
        if (value.toLowerCase() !== "chunked") throw malformed("an unsupported Transfer-Encoding");
        this.#isChunked = true;
        break;
      case "connection":
        if (/\bkeep-alive\b/i.test(value)) this.keepsAlive = true;
        if (/\bclose\b/i.test(value)) this.keepsAlive = false;
        break;
      case "retry-after":
        this.#asksForPause = true;
        break;
      case "x-rqlite-overloaded":
        this.#asksForPause ||= value === "true";
        break;
      case "x-rqlite-cause":
        this.cause = value;
        break;
      case "x-rqlite-lost":
        this.lost = value;
        break;
      case "x-rqlite-effect":
        this.effect = value;
    }
  }

  #beginBody(): void {
    if (this.#isChunked && this.#remaining !== Infinity) throw malformed("both a length and chunks");
    if (this.status < 200) this.#state = "status";
    else if (this.status === 204 || this.status === 304 || this.#remaining === 0) this.#state = "complete";
    else this.#state = this.#isChunked ? "chunk size" : "body";
    if (this.endsWithConnection) this.keepsAlive = false;
  }
}

function malformed(fault: string): Error {
  return new Error(`the response is not valid HTTP: it has ${fault}`);
}
