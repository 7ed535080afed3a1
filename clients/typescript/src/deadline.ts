import { setTimeout as sleep } from "node:timers/promises";
import { GaveUp, INTERRUPTED, ignore, UNAVAILABLE } from "./errors";

const PAUSE_MAX_MS = 250;

/** The time that one operation may spend on failures. It begins with the first of them. */
export class Deadline {
  node = ""; // of the latest attempt
  /** Failures that end the operation when they recur, although the request may have run. */
  rejections = 0;
  /** Of connections, since the first that made the operation leave its node. */
  failures = 0;
  pauseMs = 0;
  #end: number | undefined;

  constructor(
    private readonly timeoutMs: number,
    readonly signal?: AbortSignal,
  ) {}

  get endedInDoubt(): boolean {
    return this.rejections > 1;
  }

  /** Pauses before the next attempt, or throws GaveUp. */
  async wait(failure: string): Promise<void> {
    this.#end ??= performance.now() + this.timeoutMs;
    if (!this.signal?.aborted && performance.now() >= this.#end) {
      throw new GaveUp(`the cluster was unavailable for ${this.timeoutMs / 1000}s: ${failure}`, UNAVAILABLE);
    }
    await sleep(this.pauseMs, undefined, { signal: this.signal }).catch(ignore);
    this.pauseMs = Math.min(2 * this.pauseMs + 10, PAUSE_MAX_MS);
    if (this.signal?.aborted) throw new GaveUp(`interrupted: ${failure}`, INTERRUPTED);
  }
}

/** Calls the listener when the signal is aborted, even if it is already. Returns a function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  signal?.addEventListener("abort", listener);
  return () => signal?.removeEventListener("abort", listener);
}

/** Stops waiting, but not the work itself. */
export function untilAborted<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    work.then(resolve, reject).finally(onAbort(signal, () => resolve(undefined)));
  });
}

/** Gives the work a signal that also ends after the timeout, unless that is 0. */
export async function withTimeout<T>(
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeoutMs === 0) return work(signal);
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), timeoutMs + 1); // a timer can be a millisecond early
  const stopListening = onAbort(signal, () => controller.abort());
  try {
    return await work(controller.signal);
  } finally {
    clearTimeout(timer);
    stopListening();
  }
}
