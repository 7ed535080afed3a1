// Which node to use, and whether it is alive. All clients of a thread share this knowledge.

import { withTimeout } from "./deadline";
import { ignore } from "./errors";
import { GREETING, IDLE_MS, Link, PROBE_MS, SILENCE_MS, type Watch } from "./link";
import { resolveNodes } from "./names";
import { Spool } from "./spool";
import { unacknowledged } from "./tcp";
import type { Settings } from "./url";

const ATTEMPTS_MAX = 30; // to reach one node through an address of several
const ATTEMPT_PAUSE_MS = 250;
const SHARED_ATTEMPT_PAUSE_MS = 50;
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
  isAlive: Promise<boolean>;
  unacknowledged: Promise<string[]>;
  link?: Link; // to the node. The next probe takes it, because new ones may stop reaching that node
}

const latestProbes = new Map<string, SharedProbe>();
const choices = new Map<string, Choice>();

function get(link: Link, node: string, target: string): Promise<{ status: number; servedBy?: string }> {
  return withTimeout(PROBE_MS, undefined, (signal) =>
    link.exchange(node, { target, into: new Spool() }, signal).then(
      ({ status, effect, servedBy }) => ({ status: status === 200 && effect ? 503 : status, servedBy }), // an error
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

/**
 * Looks for one node behind an address that may be a load balancer's. The attempts overlap, because some may get a
 * silent node. They stay open, so that the balancer prefers others. The link that it returns is closed after a refusal.
 */
async function reach(settings: Settings, node: string, wanted: string): Promise<Link | undefined> {
  const links: Link[] = [];
  let [deadline, isShared, wake] = [performance.now() + PROBE_MS, false, ignore];
  let found: Link | undefined;
  const attempt = async (link: Link) => {
    links.push(link);
    const { status, servedBy } = await get(link, node, settings.prefix + GREETING);
    if (wanted && servedBy && servedBy !== wanted) isShared = true;
    else if (status !== SILENT) found ??= servedBy === wanted ? link : new Link(settings);
    wake();
  };
  while (!found && performance.now() < deadline) {
    if (links.length < ATTEMPTS_MAX) {
      if (isShared) deadline = performance.now() + PROBE_MS;
      void attempt(new Link(settings));
    }
    await new Promise<void>((resolve) => {
      wake = resolve;
      setTimeout(resolve, isShared ? SHARED_ATTEMPT_PAUSE_MS : ATTEMPT_PAUSE_MS).unref();
    });
  }
  for (const link of links) if (link !== found) link.close();
  return found;
}

function recentProbe(settings: Settings, { node, servedBy }: Link): SharedProbe {
  const key = JSON.stringify([node, servedBy, settings.tlsFiles]);
  const [latest, begun] = [latestProbes.get(key), performance.now()];
  if (latest && begun - latest.begun < SILENCE_MS) return latest;
  if (latest && begun - latest.begun > IDLE_MS) latest.link?.close();
  // A refusal is no failure: a node that is shutting down still finishes its requests.
  const run = async () => {
    const link = await (latest?.link?.leadsTo(node) ? latest.link : reach(settings, node, servedBy));
    if (link?.leadsTo(node) && (await get(link, node, "/readyz?noleader")).status === SILENT) return false;
    if (latestProbes.get(key) === shared) shared.link = link;
    else link?.close();
    return link !== undefined;
  };
  const shared: SharedProbe = { begun, isAlive: run(), unacknowledged: unacknowledged() };
  latestProbes.set(key, shared);
  return shared;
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
  readonly #responses = new Map<string, Map<string, number>>(); // the latest from each address and node behind it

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

  responded(node: string, servedBy: string): void {
    if (!this.#responses.has(node)) this.#responses.set(node, new Map());
    this.#responses.get(node)?.set(servedBy, performance.now());
  }

  /** Explains a slow handshake. If all connections left the node, their handshakes would overload the next. */
  isOnlyBusy(node: string, servedBy?: string): boolean {
    const responses = [...(this.#responses.get(node) ?? [])];
    return responses.some(([from, at]) => from === (servedBy ?? from) && performance.now() - at < PROBE_MS);
  }

  watch(settings: Settings): Watch {
    return (link, onSilence) => {
      let isWaiting = true;
      let timer: NodeJS.Timeout | undefined;
      const check = async () => {
        const { begun, isAlive, unacknowledged: ports } = recentProbe(settings, link);
        const isDead = (await ports).includes(link.ports);
        const isSilent = isDead || (!(await isAlive) && !this.isOnlyBusy(link.node, link.servedBy));
        if (!isWaiting) return;
        if (isSilent) onSilence(`the ${isDead ? "connection" : "node"} does not respond`);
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
