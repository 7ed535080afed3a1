// A driver for rqlite++ that continues when a node fails. See docs/develop/typescript.md.

export type * from "./api";
export { createClient } from "./client";
// The names with "Libsql" are for libraries that load this package in place of @libsql/client.
export {
  isRetryable,
  RqliteBatchError,
  RqliteBatchError as LibsqlBatchError,
  RqliteError,
  RqliteError as LibsqlError,
} from "./errors";
