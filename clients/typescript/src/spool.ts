import { randomUUID } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { asError } from "./errors";

const MEMORY_BYTES_MAX = 1 << 20;

let hasWarned = false;

/**
 * The body of a response. If it may spill, a large one moves to a file without a name, and its owner must close it.
 * What the file does not take stays in memory, because the statement has already run.
 */
export class Spool {
  size = 0;
  #chunks: Buffer[] = []; // they follow the bytes of the file
  #file: number | undefined;
  #fileBytes = 0;
  #window = Buffer.alloc(0);

  constructor(private maySpill = false) {}

  /** Keeps no reference to the bytes. */
  append(bytes: Buffer, begin = 0, end = bytes.length): void {
    const chunk = bytes.subarray(begin, end);
    this.size += chunk.length;
    if (this.maySpill && this.size > MEMORY_BYTES_MAX) this.#spill(chunk);
    if (this.#fileBytes < this.size) this.#chunks.push(Buffer.from(chunk));
  }

  #spill(chunk: Buffer): void {
    try {
      if (this.#file === undefined) {
        const path = join(tmpdir(), `rqlitepp-${randomUUID()}`);
        this.#file = openSync(path, "wx+", 0o600);
        unlinkSync(path);
      }
      for (const pending of [...this.#chunks, chunk]) writeFileSync(this.#file, pending);
      this.#chunks = [];
      this.#fileBytes = this.size;
    } catch (error) {
      this.maySpill = false;
      const warning = `rqlitepp: keeping a large result in memory; check TMPDIR: ${asError(error).message}`;
      if (!hasWarned) process.emitWarning(warning);
      hasWarned = true;
    }
  }

  /** Returns fewer bytes only at the end. They are valid until the next call. */
  read(position: number, length: number): Buffer {
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks)];
    const tail = this.#chunks[0] ?? Buffer.alloc(0);
    const inTail = position - this.#fileBytes;
    if (this.#file === undefined || inTail >= 0) return tail.subarray(inTail, inTail + length);
    if (this.#window.length < length) this.#window = Buffer.alloc(length);
    const count = readSync(this.#file, this.#window, 0, Math.min(length, -inTail), position);
    return this.#window.subarray(0, count + tail.copy(this.#window, count, 0, length - count));
  }

  /** Also makes it ready for another response. */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#fileBytes = 0;
    this.#chunks = [];
    this.size = 0;
  }
}
