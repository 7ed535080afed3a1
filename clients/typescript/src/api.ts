// The public types. A Client is assignable to the Client of @libsql/client.

/** The settings of `createClient()`. Any other property is refused. */
export interface Config {
  /** rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001/DATABASE?OPTION=VALUE, or rqlites:// for TLS. */
  url: string;
  intMode?: IntMode | undefined;
  /** The limit on simultaneous reads, on writes, and on open transactions. The default is 20, and 0 is no limit. */
  concurrency?: number | undefined;
}

/** How integers are returned. Beyond 2^53, the default "number" throws a RangeError, and "auto" returns a bigint. */
export type IntMode = "number" | "bigint" | "string" | "auto";
/** "write" takes the write lock at BEGIN, and "read" is a snapshot. See docs/develop/transactions.md for all. */
export type TransactionMode = "write" | "read" | "deferred" | "concurrent" | "read_committed";

/** A value in a result. */
export type Value = null | string | number | bigint | ArrayBuffer;
/** An argument. A number is bound as REAL, a bigint as INTEGER, and a Date as milliseconds since 1970. */
export type InValue = Value | boolean | Uint8Array | Date;
/** An array for `?`, or an object for named parameters such as `:id`. */
export type InArgs = InValue[] | Record<string, InValue>;
/**
 * SQL and its arguments. The signal ends the statement as `statement_timeout` does. With `positions: false`, the rows of
 * `execute()` and `iterate()` have only the names of their columns, and are several times faster to create.
 */
export type InStatement =
  | string
  | { sql: string; args?: InArgs | undefined; signal?: AbortSignal | undefined; positions?: boolean | undefined };
export type BatchStatement = InStatement | [string, InArgs?];

/** Values by position and by column name. Only the names are enumerable. */
export interface Row {
  length: number;
  [index: number]: Value;
  [name: string]: Value;
}

/** The complete result of one statement. */
export interface ResultSet {
  columns: string[];
  columnTypes: string[];
  rows: Row[];
  rowsAffected: number;
  /** Undefined if nothing was inserted, or if a concurrent transaction assigns the rowid at COMMIT. */
  readonly lastInsertRowid: bigint | undefined;
  toJSON(): unknown;
}

/** What a client, a reserved connection and a transaction have in common. */
export interface Queryable {
  /**
   * Runs one statement, and holds all of its rows in memory.
   *
   * @throws `RqliteError`. If its code is OUTCOME_UNKNOWN, check the data before you repeat the write.
   */
  execute(statement: InStatement, args?: InArgs): Promise<ResultSet>;
  /** Runs the statements of a script until one fails. It adds no transaction. */
  executeMultiple(sql: string): Promise<void>;
  /** Yields the rows one by one. A large result stays in a temporary file until the loop ends. */
  iterate(statement: InStatement, args?: InArgs): AsyncIterableIterator<Row>;
  /** Lets running statements finish, and rolls back what is not committed. */
  close(): void;
  readonly closed: boolean;
}

/** Its calls run in the order in which they were made. */
export interface Transaction extends Queryable {
  /** Stops at the first error, and leaves the transaction open. */
  batch(statements: BatchStatement[]): Promise<ResultSet[]>;
  /** Closes the transaction, even if it fails. */
  commit(): Promise<void>;
  /** Does nothing if the transaction is closed. */
  rollback(): Promise<void>;
}

/** A pool of connections, which any number of tasks may use at once. */
export interface Client extends Queryable {
  /** Runs the statements in one transaction, which it repeats after a retryable error. */
  batch(statements: BatchStatement[], mode?: TransactionMode): Promise<ResultSet[]>;
  /** A batch with foreign keys turned off. An element without arguments may be a script. */
  migrate(statements: BatchStatement[]): Promise<ResultSet[]>;
  /** Begins a transaction that you must end with `commit()`, `rollback()` or `close()`. It is not retried. */
  transaction(mode?: TransactionMode): Promise<Transaction>;
  /** Commits the work, and repeats it after a retryable error. It must have no effect outside of the database. */
  runTransaction<T>(work: (transaction: Transaction) => Promise<T>, mode?: TransactionMode): Promise<T>;
  /** Reserves one connection until it is closed. It accepts BEGIN, and its PRAGMAs affect no other connection. */
  connect(): Promise<Queryable>;
  /** Always fails, because there is no embedded replica. */
  sync(): Promise<never>;
  /** Closes all connections, and makes the client usable again with the settings of its URL. */
  reconnect(): void;
  readonly protocol: string;
}
