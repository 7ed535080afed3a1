import { onAbort } from "./deadline";
import { INTERRUPTED, RqliteError } from "./errors";
import { Session, type Unsettled } from "./session";
import type { Settings } from "./url";

const STALL_MS = 120_000; // twice the default of -tx-timeout
const IDLE_MAX = 64;

/** Each has its own limit, so that the holder of the write lock can read while many others wait for that lock. */
export type Purpose = "read" | "write" | "reserved" | "pragma";

export interface Lease {
  session: Session;
  /** Call it once, outside of a transaction. */
  release(): void;
}

export class Pool {
  closed = false;
  readonly #slots: Record<Purpose, Slots>;
  readonly #idle: Session[] = [];
  #template: [token?: string, owesForeignKeys?: boolean, foreignKeys?: string] = []; // from the client's PRAGMAs

  constructor(
    private readonly settings: Settings,
    private readonly unsettled: Unsettled,
    limit: number,
  ) {
    this.#slots = { read: new Slots(limit), write: new Slots(limit), reserved: new Slots(limit), pragma: new Slots(1) };
  }

  /** The settings that a lease for "pragma" leaves apply to all later leases. Any other's end with it. */
  async acquire(purpose: Purpose, signal?: AbortSignal): Promise<Lease> {
    this.checkOpen();
    await this.#slots[purpose].take(signal);
    const template = this.#template;
    const session = this.#idle.pop() ?? new Session(this.settings, this.unsettled, ...template);
    const release = () => {
      let isReusable = !session.hasRunPragma && template === this.#template;
      if (purpose === "pragma" && !session.inTransaction) {
        this.#closeIdle();
        this.#template = [session.token, session.owesForeignKeys, session.foreignKeys];
        session.hasRunPragma = false;
        isReusable = true;
      }
      if (isReusable && !session.inTransaction && !this.closed && this.#idle.length < IDLE_MAX)
        this.#idle.push(session);
      else session.close();
      this.#slots[purpose].give();
    };
    return { session, release };
  }

  checkOpen(): void {
    if (this.closed) throw new RqliteError("the client is closed", "CLIENT_CLOSED");
  }

  close(): void {
    this.closed = true;
    this.#closeIdle();
  }

  #closeIdle(): void {
    for (const session of this.#idle.splice(0)) session.close();
  }
}

/** A fair semaphore. Its waiters fail if the queue stops moving. */
class Slots {
  readonly #waiters = new Set<(error?: Error) => void>();
  #stallTimer: NodeJS.Timeout | undefined;

  constructor(private free: number) {}

  async take(signal: AbortSignal | undefined): Promise<void> {
    if (this.free > 0) {
      this.free--;
      return;
    }
    if (this.#waiters.size === 0) this.#stallTimer = setTimeout(() => this.#failAll(), STALL_MS);
    let stopListening: (() => void) | undefined;
    await new Promise<void>((resolve, reject) => {
      const wake = (error?: Error) => {
        this.#waiters.delete(wake);
        if (this.#waiters.size === 0) clearTimeout(this.#stallTimer);
        if (error) reject(error);
        else resolve();
      };
      this.#waiters.add(wake);
      stopListening = onAbort(signal, () => wake(new RqliteError("interrupted in the pool's queue", INTERRUPTED)));
    }).finally(() => stopListening?.());
  }

  give(): void {
    const [wake] = this.#waiters;
    if (wake) {
      this.#stallTimer?.refresh();
      wake();
    } else {
      this.free++;
    }
  }

  #failAll(): void {
    const message = `no connection became free in ${STALL_MS / 1000}s; close each transaction, or raise concurrency`;
    for (const wake of this.#waiters) wake(new RqliteError(message, "SQLITE_BUSY"));
  }
}
