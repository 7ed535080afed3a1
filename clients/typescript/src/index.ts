// A driver for rqlite++ that continues when a node fails. See docs/typescript.md.

export type * from "./api";
export { createClient } from "./client";
// The second name is for libraries that load this package in place of @libsql/client.
export { isRetryable, RqliteError, RqliteError as LibsqlError } from "./errors";
