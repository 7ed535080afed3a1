export const ABORTED = "TRANSACTION_ABORTED";
export const OUTCOME_UNKNOWN = "OUTCOME_UNKNOWN";
export const UNAVAILABLE = "SQLITE_CANTOPEN";
export const INTERRUPTED = "SQLITE_INTERRUPT";

const BUSY = 5;
const RAW_CODES: Record<string, number> = {
  SQLITE_ERROR: 1,
  SQLITE_CONSTRAINT_CHECK: 275,
  SQLITE_CONSTRAINT_FOREIGNKEY: 787,
  SQLITE_CONSTRAINT_NOTNULL: 1299,
  SQLITE_CONSTRAINT_PRIMARYKEY: 1555,
  SQLITE_CONSTRAINT_TRIGGER: 1811,
  SQLITE_CONSTRAINT_UNIQUE: 2067,
};

/** The failure of a statement or a transaction. */
export class RqliteError extends Error {
  override name = "RqliteError";
  /** SQLite's primary result code, such as SQLITE_CONSTRAINT, or another such as TRANSACTION_ABORTED. */
  readonly code: string;
  /** SQLite's number for a violated constraint. A retryable error has that of SQLITE_BUSY. */
  readonly rawCode: number | undefined;
  /** The position of the failed statement in a batch. */
  declare statementIndex?: number;

  constructor(
    message: string,
    /** Such as SQLITE_CONSTRAINT_UNIQUE. */
    readonly extendedCode: string,
    /** With TRANSACTION_ABORTED: failover, conflict, canceled and so on. */
    readonly abortCause = "",
  ) {
    super(message);
    this.code = /^SQLITE_[A-Z]+/.exec(extendedCode)?.[0] ?? extendedCode;
    const isTransient = isReplayed(abortCause) || ["unavailable", "conflict"].includes(abortCause);
    this.rawCode = isTransient || this.code === "SQLITE_BUSY" ? BUSY : RAW_CODES[extendedCode];
  }
}

/** The failure of one statement of a batch. */
export class RqliteBatchError extends RqliteError {
  constructor(
    message: string,
    extendedCode: string,
    override statementIndex: number,
  ) {
    super(message, extendedCode);
  }
}

/** The driver has stopped trying, because of a timeout or a signal. */
export class GaveUp extends RqliteError {}

/** The token is too old for the server to rule out a duplicate. */
export class StaleToken extends RqliteError {}

/** The database lacks the edition that the URL requires. The request was not executed. */
export class WrongEdition extends RqliteError {}

/** A node may have received the request, but there is no complete response. Applications never see this. */
export class Lost extends Error {
  override readonly name = "Lost";
}

/** A node has reported that only a silent member can have the request. */
export class Unclaimed extends Lost {}

interface Wrapper {
  rawCode?: unknown;
  cause?: Wrapper; // Drizzle
  meta?: { driverAdapterError?: Wrapper }; // Prisma
  originalCode?: unknown; // Prisma
}
const WRAPPERS_MAX = 10;

/** Whether nothing was committed, and the whole transaction can succeed if it runs again. Unwraps an ORM's error. */
export function isRetryable(error: unknown): boolean {
  let inner = error as Wrapper | undefined;
  for (let depth = 0; inner && depth < WRAPPERS_MAX; depth++) {
    if (inner.rawCode === BUSY || inner.originalCode === String(BUSY)) return true;
    inner = inner.meta?.driverAdapterError ?? inner.cause;
  }
  return false;
}

export function isReplayed(cause: string): boolean {
  return cause === "failover" || cause === "disconnect";
}

export function hasCode(error: unknown, code: string): boolean {
  return error instanceof RqliteError && error.code === code;
}

export function aborted(cause: string, message: string): RqliteError {
  return new RqliteError(message, ABORTED, cause);
}

export function unknownOutcome(of: string, why: Error): RqliteError {
  return new RqliteError(`the outcome of ${of} is unknown: ${why.message}`, OUTCOME_UNKNOWN);
}

export function misuse(message: string): RqliteError {
  return new RqliteError(message, "SQLITE_MISUSE");
}

/** Under Jest, the errors of Node.js itself are no instances of Error. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : Object.assign(new Error(String(thrown)), thrown);
}

export function ignore(): void {}
