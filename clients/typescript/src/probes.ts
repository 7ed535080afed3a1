// Which node to use, and whether it is alive. All clients of a thread share this knowledge.

import { withTimeout } from "./deadline";
import { Link, SILENCE_MS, type Watch } from "./link";
import { Spool } from "./spool";
import type { Settings } from "./url";

const PROBE_MS = 1000;
const SEARCH_PAUSE_MS = 2000;
const SEARCHES_PER_TERM = 3;
// A leader that was replaced without noticing it would still serve a weak read.
const LEADER_CHECK = "/db/query?redirect&level=linearizable&q=SELECT+1";
const QUICK_LEADER_CHECK = "/db/query?redirect&timeout=100ms&q=SELECT+1";
// Outcomes of a probe that rank after every HTTP status.
const REFUSED = 1000;
const SILENT = 1001;

interface SharedProbe {
  begun: number;
  status: Promise<number>;
}

const latestProbes = new Map<string, SharedProbe>();
const choices = new Map<string, Choice>();

function probe(settings: Settings, node: string, target: string): Promise<number> {
  return withTimeout(PROBE_MS, undefined, async (signal) => {
    const link = new Link(settings);
    try {
      const { status, effect } = await link.exchange(node, { target, into: new Spool() }, signal);
      return status === 200 && effect ? 503 : status; // the body has an error
    } catch {
      return signal?.aborted ? SILENT : REFUSED;
    } finally {
      link.close();
    }
  });
}

function recentProbe(settings: Settings, node: string): SharedProbe {
  const key = node + settings.tlsFiles;
  let latest = latestProbes.get(key);
  if (!latest || performance.now() - latest.begun >= SILENCE_MS) {
    latest = { begun: performance.now(), status: probe(settings, node, "/readyz?noleader") };
    latestProbes.set(key, latest);
  }
  return latest;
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
  readonly #responses = new Map<string, number>(); // the time of each node's latest

  static of({ nodes, prefix, user, tlsFiles }: Settings): Choice {
    const key = JSON.stringify([nodes, prefix, user, tlsFiles]); // a user has a default database
    const choice = choices.get(key) ?? new Choice();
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

  responded(node: string): void {
    this.#responses.set(node, performance.now());
  }

  /** Explains a slow handshake. If all connections left the node, their handshakes would overload the next. */
  isOnlyBusy(node: string): boolean {
    return performance.now() - (this.#responses.get(node) ?? -Infinity) < PROBE_MS;
  }

  /** A refusal is no failure: a node that is shutting down still finishes its requests. */
  watch(settings: Settings): Watch {
    return (node, onSilence) => {
      let isWaiting = true;
      let timer: NodeJS.Timeout | undefined;
      const check = async () => {
        const { begun, status } = recentProbe(settings, node);
        const isSilent = (await status) === SILENT && !this.isOnlyBusy(node);
        if (!isWaiting) return;
        if (isSilent) onSilence();
        else timer = setTimeout(check, Math.max(1, begun + SILENCE_MS - performance.now()));
      };
      void check();
      return () => {
        isWaiting = false;
        clearTimeout(timer);
      };
    };
  }

  /** Takes the term of a response, and starts a search if the leader may be elsewhere. */
  observe(settings: Settings, node: string, term: number): void {
    if (term === 0 || settings.nodes.length === 1) return;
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
    const { nodes, prefix } = settings;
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
    for (const node of settings.nodes) {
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
