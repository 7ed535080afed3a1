// The order of the transactions and writes of one Prisma client (docs/design/0028-drivers.md#typescript).

import { AsyncLocalStorage } from "node:async_hooks";
import { setTimeout as sleep } from "node:timers/promises";

/** A call of the application to Prisma, and the call in whose callback it was made. */
interface Call {
  outer: Call | undefined;
  hasTurnIn?: Turns | undefined;
}

/** The part of Prisma's interface for instrumentation that is used here. */
interface TracingHelper {
  runInChildSpan(span: string | { name: string }, work: (...args: unknown[]) => unknown): unknown;
}

const CALLS = ["transaction", "operation"]; // names of spans
const NESTED_DELAY_MS = 500; // well below Prisma's default maxWait
const NO_TRACING = {
  isEnabled: () => false,
  getTraceParent: () => "00-10-10-00",
  getActiveContext: () => undefined,
  dispatchEngineSpans: () => undefined,
  runInChildSpan: (_: unknown, work: () => unknown) => work(),
};

const calls = new AsyncLocalStorage<Call>();
const observed = new WeakSet<TracingHelper>();

/** Transactions run one at a time, and writes run together between them, all in the order of their arrival. */
export class Turns {
  #transaction: Promise<unknown> = Promise.resolve(); // ends with the last one in the queue
  #current: Promise<void> | undefined; // ends with the transaction that has the turn
  readonly #writes = new Set<Promise<void>>();

  constructor() {
    observeCalls();
  }

  /** Whether the caller runs in the callback of the transaction that has the turn, so that it must not wait for it. */
  isNested(): boolean {
    observeCalls(); // the application may have enabled tracing meanwhile
    for (let call = calls.getStore()?.outer; call; call = call.outer) if (call.hasTurnIn === this) return true;
    return false;
  }

  /**
   * For a nested transaction. Nothing shows whether the callback awaits it. If not, the outer transaction usually ends
   * in a moment, and the nested one should follow it instead of reading rows that it is about to change.
   */
  async letOuterEnd(): Promise<void> {
    const timer = new AbortController();
    await Promise.race([this.#current, sleep(NESTED_DELAY_MS, undefined, { signal: timer.signal })]).finally(() =>
      timer.abort(),
    );
  }

  /** Resolves to the function that ends the turn. */
  async take(kind: "transaction" | "write"): Promise<() => void> {
    const earlier = kind === "write" ? this.#transaction : Promise.all([this.#transaction, ...this.#writes]);
    let end: () => void;
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    if (kind === "write") this.#writes.add(ended);
    else this.#transaction = ended;
    const call = calls.getStore();
    await earlier;
    if (kind === "transaction") this.#current = ended;
    if (call) call.hasTurnIn = this;
    return () => {
      if (call) call.hasTurnIn = undefined;
      this.#writes.delete(ended);
      end();
    };
  }
}

/** Prisma tells an adapter nothing about its caller, but it runs each call through the global tracing helper. */
function observeCalls(): void {
  const globals = globalThis as unknown as Record<string, { helper?: TracingHelper } | undefined>;
  globals.PRISMA_INSTRUMENTATION ??= { helper: { ...NO_TRACING } };
  const { helper } = globals.PRISMA_INSTRUMENTATION;
  if (!helper || observed.has(helper)) return;
  observed.add(helper);
  const run = helper.runInChildSpan.bind(helper);
  helper.runInChildSpan = (span, work) =>
    CALLS.includes(typeof span === "string" ? span : span.name)
      ? calls.run({ outer: calls.getStore() }, run, span, work)
      : run(span, work);
}
