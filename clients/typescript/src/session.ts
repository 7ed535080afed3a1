import { randomInt } from "node:crypto";
import { Cluster } from "./cluster";
import { Deadline, withTimeout } from "./deadline";
import {
  ABORTED,
  aborted,
  asError,
  GaveUp,
  hasCode,
  INTERRUPTED,
  ignore,
  isReplayed,
  isRetryable,
  Lost,
  OUTCOME_UNKNOWN,
  StaleToken,
  UNAVAILABLE,
  Unclaimed,
  unknownOutcome,
  WrongEdition,
} from "./errors";
import { randomId } from "./ids";
import { Link } from "./link";
import { Prober } from "./probes";
import { Reply } from "./reply";
import { Spool } from "./spool";
import { TransactionRecord } from "./transaction";
import type { Settings } from "./url";
import { type Bound, bind } from "./values";

const CLEANUP_MS = 2000;
const REPEAT = "&repeat"; // marks a resend or a replay
// The server can check a write for at least five minutes after it has issued the token.
const TOKEN_RENEWAL_MS = 60_000;
const RECORD_MS = 240_000;
const TOO_OLD = "the server is too old for edition=2, and has ignored it; upgrade all nodes, or remove the option";

/** Writes with an unknown outcome: idempotency keys and transactions. The sessions of a pool share them. */
export type Unsettled = Set<string | TransactionRecord>;

interface RequestOptions {
  token?: string;
  query?: string;
  key?: string;
  into?: Spool;
  onlyEnds?: boolean; // a transaction, which must be possible in any edition
}

/**
 * One SQL session over POST /db/session, with the retries and replays of docs/design/0028-drivers.md.
 * One task uses it at a time. Invariants:
 *  1. A statement of a transaction is never sent twice with the same transaction ID, except COMMIT.
 *  2. A transaction is replayed only if its earlier copy can no longer commit.
 *  3. While #aborted is set, no statement reaches the server.
 *  4. A write whose outcome was reported as unknown cannot take effect after one that begins later.
 */
export class Session {
  hasRunPragma = false;
  readonly #cluster: Cluster;
  readonly #link: Link;
  #tx: TransactionRecord | undefined;
  #aborted: Error | undefined;
  #tokenIssued = 0; // by the wall clock, which also runs while the machine sleeps; 0 before the first request
  #term = 0; // of the latest response
  #requestNumber = randomInt(2 ** 47); // so that its requests also differ from those of other sessions

  /** With the token of another session outside of a transaction, it begins with that session's settings. */
  constructor(
    private readonly settings: Settings,
    private readonly unsettled: Unsettled = new Set(),
    public token = "",
    public owesForeignKeys = false, // it turns them on before its next statement outside of a transaction
    public foreignKeys = "", // "ON" or "OFF" as the latest PRAGMA has set them, or "guarded": on, without their actions
  ) {
    this.#cluster = new Cluster(settings);
    this.#link = new Link(settings, Prober.of);
  }

  get inTransaction(): boolean {
    return this.#tx !== undefined || this.#aborted !== undefined;
  }

  /** Fails unless some node accepts the user and the database. */
  async open(deadline = this.#deadline()): Promise<void> {
    if (this.#tokenIssued === 0 || this.owesForeignKeys) await this.#renewToken(deadline);
  }

  close(): void {
    this.#link.close();
  }

  /** Executes a statement of the driver's own. */
  async run(sql: string, signal?: AbortSignal): Promise<void> {
    const reply = await this.execute(bind({ sql, signal }));
    if (reply.code) throw reply.error();
  }

  async rollBackIfOpen(): Promise<void> {
    if (this.inTransaction) await this.run("ROLLBACK").catch(ignore);
  }

  /**
   * Takes one statement or, in a transaction, several that do not control it. The reply has a result for each
   * attempted statement, and may end with an SQL error. Other failures are thrown.
   */
  async execute(statements: Bound[], into?: Spool): Promise<Reply> {
    const [first] = statements;
    if (!first) return new Reply();
    if (this.#aborted) return this.#executeAfterAbort(first);
    this.hasRunPragma ||= statements.some(({ verb }) => verb === "PRAGMA");
    return withTimeout(this.settings.statementTimeoutMs, first.signal, async (signal) => {
      const deadline = this.#deadline(signal);
      if (!this.#tx) await this.#prepareFor(deadline, first);
      const tx = this.#tx;
      if (!tx) {
        const reply = await this.#autocommit(deadline, first, into);
        if (first.foreignKeys && !reply.code) this.foreignKeys = first.foreignKeys;
        return reply;
      }
      if (first.isPlain && !tx.hasBegun) {
        tx.hasBegun = true;
        tx.unsentBegin = first;
        return new Reply();
      }
      if (tx.holdsNothing && first.isPlain && first.verb !== "BEGIN") {
        this.#forget(tx);
        return new Reply();
      }
      if (!tx.holdsNothing && first.verb === "ROLLBACK") return this.#rollBack(signal, tx, first);
      if (!tx.holdsNothing && tx.isCommittedBy(first)) return this.#commit(deadline, tx, first);
      return this.#inside(deadline, tx, statements, into);
    });
  }

  async #prepareFor(deadline: Deadline, { verb, onlyReads }: Bound): Promise<void> {
    this.#link.pinned = false;
    await this.open(deadline);
    if (!onlyReads || ["linearizable", "strong"].includes(this.settings.level)) await this.#settle(deadline);
    if (verb === "BEGIN" || verb === "SAVEPOINT") {
      this.#tx = new TransactionRecord(this.#newIdentity(), this.token, verb === "SAVEPOINT");
    }
  }

  #deadline(signal?: AbortSignal): Deadline {
    return new Deadline(this.settings.failoverTimeoutMs, signal);
  }

  #newIdentity(): string {
    return `&transaction_id=${randomId()}&transaction_term=${this.#term}`;
  }

  /** Returns a failure instead of throwing it, because every caller has to classify it. */
  async #request(deadline: Deadline, statements: Bound[], options: RequestOptions = {}): Promise<Reply | Error> {
    const { token = this.token, query = "", key, into = new Spool(), onlyEnds } = options;
    const edition = this.settings.edition && !onlyEnds ? `&edition=${this.settings.edition}` : "";
    const target =
      `${this.settings.prefix}/db/session?exact&raft_index&timeout=24h&level=${this.settings.level}${this.settings.lease}` +
      `${edition}${query}&request_number=${++this.#requestNumber}${token && `&session=${token}`}`;
    const body = statements.length > 0 ? `[${statements.map(({ json }) => json)}]` : "";
    const failure = await this.#cluster.send(deadline, this.#link, { target, body, key, into }).catch(asError);
    if (failure instanceof StaleToken) this.#cluster.leave(deadline.node, this.#link);
    if (failure instanceof Unclaimed && this.#tx && !onlyEnds) {
      // The leader runs each step of a transaction only once.
      return deadline.wait(failure.message).then(() => this.#request(deadline, statements, options), asError);
    }
    if (failure) return failure;
    const reply = Reply.parse(into, this.#requestNumber);
    if (!(reply instanceof Reply)) {
      this.#link.close();
      return reply;
    }
    this.#cluster.choice.observe(this.settings, deadline.node, reply.term);
    this.#link.pinned = this.#tx !== undefined;
    this.#term = reply.term;
    if (reply.code === OUTCOME_UNKNOWN || reply.cause === "unavailable") this.#cluster.leave(deadline.node, this.#link);
    return reply.code === OUTCOME_UNKNOWN ? new Lost(reply.message) : reply;
  }

  #accept(reply: Reply): Reply {
    this.token = reply.token;
    if (reply.state === "none") {
      this.#tx = undefined;
      this.#tokenIssued = Date.now();
    }
    return reply;
  }

  async #renewToken(deadline: Deadline): Promise<Reply> {
    const value = this.owesForeignKeys || this.settings.foreignKeys ? "ON" : "OFF";
    const setup = this.token && !this.owesForeignKeys ? [] : bind(`PRAGMA foreign_keys=${value}`);
    for (;;) {
      const reply = await this.#request(deadline, setup);
      if (reply instanceof Reply) {
        if (reply.code) throw reply.error();
        if (this.settings.edition === "2" && !reply.confirmsEdition) throw new WrongEdition(TOO_OLD, UNAVAILABLE);
        this.owesForeignKeys = false;
        return this.#accept(reply);
      }
      if (!(reply instanceof Lost)) throw reply;
      await deadline.wait(reply.message);
    }
  }

  async #autocommit(deadline: Deadline, statement: Bound, into?: Spool): Promise<Reply> {
    const key = randomId();
    const begun = Date.now();
    let inDoubt = false;
    let needsToken = !statement.onlyReads && begun - this.#tokenIssued > TOKEN_RENEWAL_MS;
    let reply: Reply | Error;
    try {
      for (;;) {
        const wasRenewed = needsToken;
        if (needsToken) await this.#renewToken(deadline);
        reply = await this.#request(deadline, [statement], { query: inDoubt ? REPEAT : "", key, into });
        if (reply instanceof Reply) break;
        inDoubt ||= reply instanceof Lost && !statement.onlyReads;
        inDoubt ||= reply instanceof StaleToken && Date.now() - begun > RECORD_MS;
        needsToken = reply instanceof StaleToken && !inDoubt;
        if (!needsToken && !(reply instanceof Lost)) throw reply;
        if (!needsToken || wasRenewed) await deadline.wait(reply.message); // the first renewal is no failure
      }
      // Only an error from the log is also that of the earlier attempt.
      if (inDoubt && reply.code && !reply.wasLogged) throw reply.error();
    } catch (error) {
      if (!inDoubt && (statement.onlyReads || !deadline.endedInDoubt)) throw error;
      this.unsettled.add(key);
      throw unknownOutcome("the statement", asError(error));
    }
    const isTooLarge = reply.code === "RESPONSE_TOO_LARGE" && reply.results[0]?.effect === "none" && reply.wasLogged;
    return isTooLarge ? this.#inOwnTransaction(deadline, statement, into) : this.#accept(reply);
  }

  /** Runs a write whose response is too large to be stored with its key. */
  async #inOwnTransaction(deadline: Deadline, statement: Bound, into?: Spool): Promise<Reply> {
    const { signal } = deadline;
    for (;;) {
      try {
        await this.run("BEGIN IMMEDIATE", signal);
        const reply = await this.execute([{ ...statement, signal }], into);
        if (!reply.code) await this.run("COMMIT", signal);
        return reply;
      } catch (error) {
        if (!hasCode(error, ABORTED) || !isRetryable(error)) throw error;
        await deadline.wait(asError(error).message);
      } finally {
        await this.rollBackIfOpen();
      }
    }
  }

  #queryIn(tx: TransactionRecord, opens: boolean): string {
    return (opens ? tx.identity : "") + (this.settings.replay ? "&replayable" : "");
  }

  async #inside(deadline: Deadline, tx: TransactionRecord, own: Bound[], into?: Spool): Promise<Reply> {
    const begin = tx.unsentBegin;
    const statements = begin ? [begin, ...own] : own;
    const abort = async (why: unknown): Promise<never> => {
      throw await this.#abort(deadline.signal, tx, asError(why));
    };
    for (;;) {
      const query = this.#queryIn(tx, !tx.hasBegun || tx.holdsNothing);
      const reply = await this.#request(deadline, statements, { query, into });
      if (reply instanceof GaveUp || reply instanceof WrongEdition) return abort(reply);
      if (reply instanceof Lost) {
        await this.#replayAfter(deadline, tx, "", reply.message).catch(abort);
      } else if (!(reply instanceof Reply)) {
        if (deadline.endedInDoubt) await this.#abort(deadline.signal, tx, reply);
        else if (!tx.hasBegun) this.#tx = undefined;
        throw reply;
      } else if (reply.code === ABORTED) {
        await this.#replayAfter(deadline, tx, reply.cause || "other", reply.message).catch(abort);
      } else if (begin && reply.results.length === 1) {
        return abort(aborted("other", `the transaction could not begin: ${reply.message}`));
      } else if (reply.state === "aborted") {
        await this.#abort(deadline.signal, tx, aborted(reply.cause || "conflict", reply.message));
        throw reply.error();
      } else {
        tx.record(statements, reply, this.settings.replay);
        if (reply.state === "none" && tx.mayHaveWritten) {
          // Its later statements must not commit without the earlier ones.
          this.#aborted = aborted("other", `the transaction was rolled back: ${reply.message}`);
        }
        if (begin) reply.results.shift();
        return this.#accept(reply);
      }
    }
  }

  async #commit(deadline: Deadline, tx: TransactionRecord, statement: Bound): Promise<Reply> {
    let inDoubt = false;
    for (;;) {
      const reply = await this.#request(deadline, [statement], { query: inDoubt ? REPEAT : "", onlyEnds: true });
      if (!(reply instanceof Reply)) {
        inDoubt ||= reply instanceof Lost || deadline.endedInDoubt;
        if (!inDoubt && !(reply instanceof GaveUp)) throw reply;
      }
      try {
        if (reply instanceof Lost) {
          await deadline.wait(reply.message);
        } else if (!(reply instanceof Reply)) {
          throw reply;
        } else if (reply.code === "TRANSACTION_COMMITTED") {
          this.#accept(reply);
          return new Reply();
        } else if (reply.code === ABORTED && isReplayed(reply.cause) && !tx.mayHaveWritten) {
          this.#forget(tx);
          return new Reply();
        } else if (reply.code === ABORTED || (inDoubt && reply.state === "open")) {
          // If it stayed open, the first COMMIT could arrive after the application has changed it.
          const cause = reply.code === ABORTED ? reply.cause || "other" : await this.#discard(deadline, tx);
          inDoubt = false;
          await this.#replayAfter(deadline, tx, cause, reply.message);
        } else {
          return this.#accept(reply);
        }
      } catch (error) {
        const failure = await this.#abort(deadline.signal, tx, asError(error));
        this.#aborted = undefined;
        if (!inDoubt) throw failure;
        if (!tx.mayHaveWritten) return new Reply();
        this.unsettled.add(tx);
        throw unknownOutcome("COMMIT", asError(error));
      }
    }
  }

  /** Succeeds even if no node receives it, because no COMMIT was sent. */
  async #rollBack(signal: AbortSignal | undefined, tx: TransactionRecord, statement: Bound): Promise<Reply> {
    const reply = await withTimeout(CLEANUP_MS, signal, (brief) =>
      this.#request(this.#deadline(brief), [statement], { onlyEnds: true }),
    );
    if (reply instanceof Reply && reply.cause !== "unavailable") return this.#accept(reply);
    await this.#abort(signal, tx, aborted("unavailable", "")); // another node may still reach the leader
    this.#aborted = undefined;
    return new Reply();
  }

  #executeAfterAbort({ verb }: Bound): Reply {
    const failure = this.#aborted;
    if (verb === "ROLLBACK" || verb === "COMMIT") this.#aborted = undefined;
    if (verb === "ROLLBACK") return new Reply();
    throw failure;
  }

  #forget(tx: TransactionRecord): void {
    this.#tx = undefined;
    this.token = tx.tokenOutside;
  }

  /** Returns the error for the application. If the signal comes first, the rollback continues in the background. */
  async #abort(signal: AbortSignal | undefined, tx: TransactionRecord, why: Error): Promise<Error> {
    let cause = "other";
    if (why instanceof GaveUp) cause = why.code === INTERRUPTED ? "canceled" : "unavailable";
    const failure = hasCode(why, ABORTED) ? why : aborted(cause, `the transaction was rolled back: ${why.message}`);
    this.#forget(tx);
    if (tx.hasBegun) this.#aborted = failure;
    await this.#tryToDiscard(signal, tx);
    if (signal?.aborted) {
      const other = new Session(this.settings);
      void other.#tryToDiscard(undefined, tx).then(() => other.close());
    }
    return why instanceof WrongEdition ? why : failure;
  }

  /** It may fail, because the leader also ends the transaction when another write waits. */
  async #tryToDiscard(signal: AbortSignal | undefined, tx: TransactionRecord): Promise<void> {
    await withTimeout(CLEANUP_MS, signal, (brief) => this.#discard(this.#deadline(brief), tx)).catch(ignore);
  }

  /** Rolls the transaction back, even if its BEGIN has not arrived yet. Returns why it had ended. */
  async #discard(deadline: Deadline, tx: TransactionRecord): Promise<string> {
    const options = { token: tx.tokenOutside, query: `&close${tx.identity}`, onlyEnds: true };
    for (;;) {
      const reply = await this.#request(deadline, [], options);
      if (reply instanceof Lost) await deadline.wait(reply.message);
      else if (!(reply instanceof Reply)) throw reply;
      else if (["unavailable", "locked"].includes(reply.cause)) await deadline.wait("there is no leader");
      else return reply.cause || "disconnect";
    }
  }

  /** Returns when each write with an unknown outcome has taken effect, or never will. */
  async #settle(deadline: Deadline): Promise<void> {
    for (const write of this.unsettled) {
      while (this.unsettled.has(write)) {
        const exclusion = typeof write === "string" ? this.#spendKey(deadline, write) : this.#discard(deadline, write);
        const failure = await exclusion.then(ignore, asError);
        if (failure instanceof GaveUp || (failure && deadline.endedInDoubt)) throw failure;
        if (failure instanceof Lost) await deadline.wait(failure.message);
        else this.unsettled.delete(write); // after an error, the write has used its key or would be refused as well
      }
    }
  }

  #spendKey(deadline: Deadline, key: string): Promise<void> {
    const target = `${this.settings.prefix}/db/execute?timeout=1s&repeat&request_number=${++this.#requestNumber}`;
    return this.#cluster.send(deadline, this.#link, { target, body: '["SELECT 1"]', key, into: new Spool() });
  }

  /** Opens the transaction again with all that it has done. The cause is empty if it may still be open. */
  async #replayAfter(deadline: Deadline, tx: TransactionRecord, knownCause: string, why: string): Promise<void> {
    const cause = knownCause || (await this.#discard(deadline, tx));
    if (!isReplayed(cause)) throw aborted(cause, `the transaction was aborted (${cause}): ${why}`);
    if (!tx.canReplay) throw aborted(cause, `the transaction was lost and cannot be replayed; retry it (${why})`);
    // An idle session's first ID can have an old term, which is no failure.
    if (tx.history.length > 0 || tx.wasReopened) await deadline.wait(why);
    tx.wasReopened = true;
    tx.identity = this.#newIdentity();
    this.token = tx.tokenStart;
    for (const [i, step] of tx.history.entries()) {
      const query = this.#queryIn(tx, i === 0) + step.context + REPEAT;
      const reply = await this.#request(deadline, step.statements, { query });
      if (reply instanceof GaveUp || reply instanceof WrongEdition) throw reply;
      if (reply instanceof Lost) return this.#replayAfter(deadline, tx, "", reply.message);
      if (!(reply instanceof Reply)) {
        throw aborted(cause, `the transaction was lost, and its replay failed: ${reply.message}`);
      }
      if (reply.code === ABORTED) return this.#replayAfter(deadline, tx, reply.cause || "other", reply.message);
      if (!step.adopt(reply)) {
        throw aborted(cause, "the transaction was lost, and its replay gave other results; retry it");
      }
      this.token = reply.token;
    }
  }
}
