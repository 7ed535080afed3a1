import { randomUUID } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { asError, RqliteError } from "./errors";

const MEMORY_BYTES_MAX = 1 << 20;

/** The body of a response. If it may spill, a large one moves to a file without a name, and its owner must close it. */
export class Spool {
  size = 0;
  #chunks: Buffer[] = [];
  #file: number | undefined;
  #window = Buffer.alloc(0);

  constructor(private readonly maySpill = false) {}

  get hasSpilled(): boolean {
    return this.#file !== undefined;
  }

  append(chunk: Buffer): void {
    this.size += chunk.length;
    this.#chunks.push(chunk);
    if (!this.maySpill || this.size <= MEMORY_BYTES_MAX) return;
    try {
      if (this.#file === undefined) {
        const path = join(tmpdir(), `rqlitepp-${randomUUID()}`);
        this.#file = openSync(path, "wx+", 0o600);
        unlinkSync(path);
      }
      for (const pending of this.#chunks.splice(0)) writeFileSync(this.#file, pending);
    } catch (error) {
      throw new RqliteError(`cannot store a large result; check TMPDIR: ${asError(error).message}`, "SQLITE_IOERR");
    }
  }

  /** Returns fewer bytes only at the end. They are valid until the next call. */
  read(position: number, length: number): Buffer {
    if (this.#file === undefined) {
      if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks)];
      return (this.#chunks[0] ?? Buffer.alloc(0)).subarray(position, position + length);
    }
    if (this.#window.length < length) this.#window = Buffer.alloc(length);
    return this.#window.subarray(0, readSync(this.#file, this.#window, 0, length, position));
  }

  /** Also makes it ready for another response. */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
    this.#chunks = [];
    this.size = 0;
  }
}
