// Which node to use, and whether a request is alive. All clients of a thread share this knowledge.

import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { withTimeout } from "./deadline";
import { ignore, Unclaimed } from "./errors";
import { IDLE_MS, Link, PROBE_MS, type Watcher } from "./link";
import { resolveNodes } from "./names";
import { Spool } from "./spool";
import { unacknowledged } from "./tcp";
import type { Settings } from "./url";

const SILENCE_MS = 500; // of a request, after which another connection asks about it
const NUMBERS_MAX = 200; // in one probe, for the sake of a proxy's buffers
// While a member is silent, a proxy may keep giving it requests. A driver then hurries, as far as probes are fast.
const HURRY_MS = 10_000;
const SILENCE_MS_MIN = 100;
const ATTEMPTS = 4;
const HURRIED_ATTEMPTS = 10;
const POLL_MS = 20;
const SEARCH_PAUSE_MS = 2000;
const SEARCHES_PER_TERM = 3;
// A leader that was replaced without noticing it would still serve a weak read.
const LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1";
const QUICK_LEADER_CHECK = "/db/query?redirect&timeout=100ms&q=SELECT+1";
// Outcomes of a probe that rank after every HTTP status.
const REFUSED = 1000;
const SILENT = 1001;

const probers = new Map<string, Prober>();
const choices = new Map<string, Choice>();

function get(link: Link, node: string, target: string): Promise<{ status: number; lost?: string }> {
  return withTimeout(PROBE_MS, undefined, (signal) =>
    link.exchange(node, { target, into: new Spool() }, signal).then(
      ({ status, effect, lost }) => ({ status: status === 200 && effect ? 503 : status, lost }), // an error
      () => ({ status: signal?.aborted ? SILENT : REFUSED }),
    ),
  );
}

async function probe(settings: Settings, node: string, target: string): Promise<number> {
  const link = new Link(settings);
  const { status } = await get(link, node, target);
  link.close();
  return status;
}

interface Waiter {
  settings: Settings;
  link: Link;
  number: string;
  fail: (error: Error) => void;
}

/** Asks whichever node an address leads to about the requests that wait for that address. */
export class Prober implements Watcher {
  responded = -Infinity; // the time of the latest successful response
  readonly #waiters = new Set<Waiter>();
  #hasNewWaiter = false;
  #isRunning = false;
  #hurriedUntil = 0;
  #slowestMs = 0; // of the attempts that have recently come first
  #link: Link | undefined; // it is kept, because new ones may stop reaching a live node
  #begun = -Infinity;

  private constructor(private readonly node: string) {}

  static of({ tlsFiles }: Settings, node: string): Prober {
    const key = JSON.stringify([node, tlsFiles]);
    const prober = probers.get(key) ?? new Prober(node);
    probers.set(key, prober);
    return prober;
  }

  /** Explains a slow handshake. If all connections left the node, their handshakes would overload the next. */
  get isOnlyBusy(): boolean {
    return performance.now() - this.responded < PROBE_MS;
  }

  get silenceMs(): number {
    const isHurried = this.#hurriedUntil && performance.now() < this.#hurriedUntil;
    return isHurried ? Math.min(Math.max(2 * this.#slowestMs, SILENCE_MS_MIN), SILENCE_MS) : SILENCE_MS;
  }

  watch(settings: Settings, link: Link, target: string, fail: (error: Error) => void): () => void {
    const waiter = { settings, link, number: /request_number=(\d+)/.exec(target)?.[1] ?? "0", fail };
    this.#waiters.add(waiter);
    this.#hasNewWaiter = true;
    if (!this.#isRunning) void this.#run();
    return () => this.#waiters.delete(waiter);
  }

  async #run(): Promise<void> {
    for (this.#isRunning = true; this.#waiters.size > 0; await sleep(POLL_MS, undefined, { ref: false })) {
      const age = performance.now() - this.#begun;
      if (age > IDLE_MS) this.#link?.close();
      if (age >= (this.#hasNewWaiter ? this.silenceMs : SILENCE_MS)) await this.#probe([...this.#waiters]);
    }
    this.#isRunning = false;
  }

  async #probe(waiters: Waiter[]): Promise<void> {
    [this.#begun, this.#hasNewWaiter] = [performance.now(), false];
    const fail = (concerns: (waiter: Waiter) => boolean, error: Error) => {
      for (const waiter of this.#waiters) if (concerns(waiter)) waiter.fail(error);
    };
    void unacknowledged().then((ports) =>
      fail(({ link }) => ports.includes(link.ports), new Error("the connection does not respond")),
    );
    while (waiters[0]) {
      const { settings } = waiters[0];
      const numbers = waiters.splice(0, NUMBERS_MAX).map(({ number }) => number);
      const lost = await this.#ask(settings, `/readyz?noleader&requests=${numbers}`);
      if (lost === undefined) return fail(() => !this.isOnlyBusy, new Error("the node does not respond"));
      if (lost) this.#hurriedUntil = performance.now() + HURRY_MS;
      const listed = new Set(lost.split(","));
      fail(({ number }) => listed.has(number), new Unclaimed("the request has reached no node that responds"));
    }
  }

  /** X-Rqlite-Lost, or undefined without a response. The attempts overlap, because some may get a silent node. */
  async #ask(settings: Settings, target: string): Promise<string | undefined> {
    let result: string | undefined;
    let [hasEnded, wake] = [false, ignore];
    // A refusal is no failure: a node that is shutting down still finishes its requests.
    const attempt = async (link = new Link(settings)) => {
      const begun = performance.now();
      const { status, lost = "" } = await get(link, this.node, target);
      if (status === SILENT || hasEnded) return link.close();
      [result, hasEnded, this.#link] = [lost, true, link];
      this.#slowestMs = Math.max(performance.now() - begun, this.#slowestMs / 2);
      wake();
    };
    const isHurried = performance.now() < this.#hurriedUntil;
    // Otherwise round robin could give each resend to the same node.
    for (let extra = isHurried ? randomInt(3) : 0; extra > 0; extra--) void attempt();
    let pauseMs = this.silenceMs / 2;
    for (let left = isHurried ? HURRIED_ATTEMPTS : ATTEMPTS; left > 0 && !hasEnded; left--) {
      void attempt(this.#link);
      this.#link = undefined;
      await new Promise<void>((resolve) => {
        wake = resolve;
        void sleep(pauseMs, undefined, { ref: false }).then(resolve);
      });
      pauseMs = Math.min(2 * pauseMs, SILENCE_MS / 2);
    }
    hasEnded = true;
    return result;
  }
}

/** The preferred node for one database and list of hosts. */
export class Choice {
  chosen = ""; // empty: the next request looks for the leader
  failed = ""; // the node that was left last
  #isLeader = false; // the chosen node is
  #latestTerm = 0;
  #searches = 0; // in that term
  #nextSearch = 0;
  #choosing: Promise<string> | undefined;

  /** The nodes have one for each address of a listed host that has several. */
  private constructor(public nodes: string[]) {}

  static of({ nodes, prefix, user, tlsFiles }: Settings): Choice {
    const key = JSON.stringify([nodes, prefix, user, tlsFiles]); // a user has a default database
    const choice = choices.get(key) ?? new Choice(nodes);
    choices.set(key, choice);
    return choice;
  }

  choose(settings: Settings): Promise<string> {
    this.#choosing ??= this.#chooseForAll(settings).finally(() => {
      this.#choosing = undefined;
    });
    return this.#choosing;
  }

  leave(node: string): void {
    if (this.chosen === node) [this.chosen, this.failed] = ["", node];
  }

  /** Takes the term of a response, and starts a search if the leader may be elsewhere. */
  observe(settings: Settings, node: string, term: number): void {
    if (term === 0 || this.nodes.length === 1) return;
    // The term falls if the database is created again.
    if (term > this.#latestTerm || (term < this.#latestTerm && node === this.chosen)) {
      this.#isLeader &&= this.#latestTerm === 0;
      this.#latestTerm = term;
      this.#searches = 0;
    }
    if (!this.#isLeader && this.#searches < SEARCHES_PER_TERM && performance.now() > this.#nextSearch) {
      this.#searches++;
      this.#nextSearch = performance.now() + SEARCH_PAUSE_MS;
      void this.#search(settings, this.#latestTerm);
    }
  }

  /** Prefers the leader, and then a node that responds. It begins after the one that has failed. */
  async #chooseForAll(settings: Settings): Promise<string> {
    this.nodes = await resolveNodes(settings.nodes);
    const [{ nodes }, { prefix }] = [this, settings];
    const at = nodes.indexOf(this.failed);
    const others = at < 0 ? nodes : [...nodes.slice(at + 1), ...nodes.slice(0, at)];
    let best = { node: others[0] ?? this.failed, status: REFUSED };
    for (const node of others.length > 1 ? others : []) {
      const status = await probe(settings, node, prefix + QUICK_LEADER_CHECK);
      if (status < best.status) best = { node, status };
      if (status === 200) break;
    }
    this.#prefer(best.node, best.status === 200);
    return best.node;
  }

  async #search(settings: Settings, term: number): Promise<void> {
    this.nodes = await resolveNodes(settings.nodes);
    for (const node of this.nodes) {
      if ((await probe(settings, node, settings.prefix + LEADER_CHECK)) !== 200) continue;
      if (term === this.#latestTerm) this.#prefer(node, true);
      return;
    }
  }

  #prefer(node: string, isLeader: boolean): void {
    this.chosen = node;
    this.#isLeader = isLeader;
    this.#nextSearch = performance.now() + SEARCH_PAUSE_MS;
    if (this.failed === node) this.failed = "";
  }
}
