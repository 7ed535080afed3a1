import type { BatchStatement, Client, Config, Queryable, ResultSet, Transaction, TransactionMode } from "./api";
import { Connection, checkStaysOpen, OpenTransaction } from "./connection";
import { Deadline } from "./deadline";
import { isRetryable, misuse, RqliteError } from "./errors";
import { keepingForeignKeys } from "./foreign_keys";
import { Pool, type Purpose } from "./pool";
import { Queries, runBatch } from "./queries";
import type { Session, Unsettled } from "./session";
import { parseUrl, type Settings } from "./url";
import { type Bound, bind, bindScript } from "./values";

const INT_MODES = ["number", "bigint", "string", "auto"];
const BEGINS = new Map([
  ["write", "BEGIN IMMEDIATE"],
  ["read", "BEGIN TRANSACTION READONLY"],
  ["deferred", "BEGIN DEFERRED"],
  ["concurrent", "BEGIN CONCURRENT"],
  ["read_committed", "BEGIN READ COMMITTED"],
]);
const ALTERNATIVES: Record<string, string> = {
  authToken: "put the user and the password into the URL",
  tls: "begin the URL with rqlites:// for TLS",
  timeout: "use the URL options statement_timeout and failover_timeout",
};

/**
 * Creates a pool of connections. It checks the configuration, but does not contact a node.
 *
 * @param config - The settings, or only the URL.
 * @example
 * ```ts
 * import { createClient } from "rqlitepp";
 *
 * const db = createClient({ url: process.env.DATABASE_URL! });
 * await db.execute("CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, item TEXT)");
 * const item = await db.runTransaction(async (tx) => {
 *   const { rows } = await tx.execute("INSERT INTO orders(item) VALUES(?) RETURNING item", ["teapot"]);
 *   return rows[0].item;
 * });
 * console.log(item); // prints teapot
 * db.close();
 * ```
 */
export function createClient(config: Config | string): Client {
  return new PooledClient(typeof config === "string" ? { url: config } : config);
}

export class PooledClient extends Queries implements Client {
  readonly protocol = "http";
  readonly #settings: Settings;
  readonly #limit: number;
  readonly #unsettled: Unsettled = new Set();
  readonly #reserved = new Set<Connection>();
  #pool: Pool;

  constructor({ url, intMode = "number", concurrency = 20, ...others }: Config) {
    super(intMode);
    for (const [name, value] of Object.entries(others)) {
      const advice = ALTERNATIVES[name] ?? "the settings are url, intMode and concurrency";
      if ((value ?? "") !== "") throw misuse(`the setting ${name} is not supported; ${advice}`);
    }
    if (!INT_MODES.includes(intMode)) throw misuse(`intMode must be one of ${INT_MODES.join(", ")}`);
    if (!Number.isInteger(concurrency) || concurrency < 0) throw misuse("concurrency must be a whole number");
    this.#settings = parseUrl(url);
    this.#limit = concurrency || Infinity;
    this.#pool = new Pool(this.#settings, this.#unsettled, this.#limit);
  }

  get closed(): boolean {
    return this.#pool.closed;
  }

  async batch(statements: BatchStatement[], mode?: TransactionMode): Promise<ResultSet[]> {
    const elements = statements.map((statement) => bind(statement));
    return this.#atomically(
      [this.#begin(mode, purposeOf(elements.flat()) === "read" ? "deferred" : "immediate")],
      elements,
    );
  }

  async migrate(statements: BatchStatement[]): Promise<ResultSet[]> {
    const elements = statements.map((statement) => bindScript(statement));
    return this.#atomically(["PRAGMA foreign_keys=OFF", "BEGIN IMMEDIATE"], elements);
  }

  transaction(mode?: TransactionMode): Promise<OpenTransaction> {
    return this.#open(mode ?? (this.#settings.transactionMode === "read_committed" ? "read_committed" : undefined));
  }

  runTransaction<T>(work: (transaction: Transaction) => Promise<T>, mode?: TransactionMode): Promise<T> {
    return this.#retry(async () => {
      const transaction = await this.#open(mode);
      try {
        const result = await work(transaction);
        if (!transaction.wasEndedByApplication) await transaction.commit();
        return result;
      } finally {
        await transaction.rollback();
      }
    });
  }

  connect(): Promise<Queryable> {
    return this.#reserve(Connection, (session) => session.open());
  }

  async sync(): Promise<never> {
    throw new RqliteError("there is no embedded replica to synchronize", "SYNC_NOT_SUPPORTED");
  }

  close(): void {
    this.#pool.close();
    for (const connection of this.#reserved) connection.close();
  }

  reconnect(): void {
    this.close();
    this.#pool = new Pool(this.#settings, this.#unsettled, this.#limit);
  }

  protected withSession<T>(statements: Bound[], work: (session: Session) => Promise<T>): Promise<T> {
    const purpose = statements.some(({ verb }) => verb === "PRAGMA") ? "pragma" : purposeOf(statements);
    return this.#borrow(purpose, statements[0]?.signal, (session) =>
      keepingForeignKeys(session, statements, this.#settings, work),
    );
  }

  async #open(mode: TransactionMode | undefined): Promise<OpenTransaction> {
    const begin = this.#begin(mode, "immediate");
    return this.#reserve(OpenTransaction, (session) => session.run(begin));
  }

  /** Without a mode, it is serializable. */
  #begin(mode: TransactionMode | undefined, fallback: string): string {
    const { transactionMode = fallback } = this.#settings;
    const serializable = transactionMode === "read_committed" ? fallback : transactionMode;
    const begin = mode ? BEGINS.get(mode) : `BEGIN ${serializable.toUpperCase()}`;
    if (!begin) throw new RangeError(`the mode of a transaction must be one of ${[...BEGINS.keys()].join(", ")}`);
    return begin;
  }

  #atomically(opening: string[], elements: Bound[][]): Promise<ResultSet[]> {
    const statements = elements.flat();
    const signal = statements[0]?.signal;
    checkStaysOpen(statements);
    return this.#retry(() =>
      this.#borrow(purposeOf(statements), signal, async (session) => {
        for (const sql of opening) await session.run(sql, signal);
        const results = await runBatch(session, elements, this.intMode);
        await session.run("COMMIT");
        return results;
      }),
    );
  }

  async #retry<T>(attempt: () => Promise<T>): Promise<T> {
    const deadline = new Deadline(this.#settings.failoverTimeoutMs);
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        if (!isRetryable(error)) throw error;
        await deadline.wait("").catch(() => Promise.reject(error));
      }
    }
  }

  async #borrow<T>(
    purpose: Purpose,
    signal: AbortSignal | undefined,
    work: (session: Session) => Promise<T>,
  ): Promise<T> {
    const { session, release } = await this.#pool.acquire(purpose, signal);
    try {
      const result = await work(session);
      if (!session.inTransaction) return result;
      throw misuse("the SQL left a transaction open, which was rolled back; use transaction() or connect()");
    } finally {
      await session.rollBackIfOpen();
      release();
    }
  }

  async #reserve<T extends Connection>(
    Kind: new (...args: ConstructorParameters<typeof Connection>) => T,
    prepare: (session: Session) => Promise<void>,
  ): Promise<T> {
    const pool = this.#pool;
    const lease = await pool.acquire("reserved");
    const release = () => {
      this.#reserved.delete(connection);
      lease.release();
    };
    const connection = new Kind({ ...lease, release }, this.intMode);
    try {
      await prepare(lease.session);
      pool.checkOpen();
    } catch (error) {
      connection.close();
      throw error;
    }
    this.#reserved.add(connection);
    return connection;
  }
}

function purposeOf(statements: Bound[]): Purpose {
  return statements.every(({ onlyReads }) => onlyReads) ? "read" : "write";
}
