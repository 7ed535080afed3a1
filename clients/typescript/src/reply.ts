// A response of /db/session. Its rows stay unparsed until the application gets them.

import { createHash } from "node:crypto";
import { Lost, RqliteBatchError, RqliteError } from "./errors";
import { JsonReader, type Span } from "./json";
import { Spool } from "./spool";

const DIGEST_CHUNK_BYTES = 1 << 16;
const UNHASHED_BYTES_MAX = 1024; // of rows; keeping so few is cheaper than a hash

/** An element of "results" together with that of "statements". */
export interface Result {
  columns?: string[];
  types?: string[];
  values?: Span;
  error?: string;
  code?: string;
  effect?: string;
  rows_affected?: bigint;
  last_insert_id?: bigint;
  insertIdWasRead?: boolean; // by the application, so a replay must produce the same
  isConcurrent?: boolean; // its transaction is
}

interface Fields {
  results?: Result[];
  statements?: Result[];
  session?: string;
  session_after?: string;
  replay_context?: string;
  transaction?: string;
  cause?: string;
  raft_index?: bigint;
  request_number?: bigint;
  term?: bigint;
  edition?: bigint;
}

export class Reply {
  readonly results: Result[];
  readonly code: string; // of the last result; empty after a success
  readonly message: string;
  readonly token: string;
  readonly tokenAfter: string; // only while a READ COMMITTED transaction is pending
  readonly replayContext: string;
  readonly state: string;
  readonly cause: string;
  readonly term: number;
  readonly wasLogged: boolean;
  readonly confirmsEdition: boolean;

  /** Without arguments: the success of a statement that needed no request. */
  constructor(
    fields: Fields = { results: [{}] },
    readonly body = new Spool(),
  ) {
    this.results = (fields.results ?? []).map((result, i) => Object.assign(result, fields.statements?.[i]));
    this.code = this.results.at(-1)?.code ?? "";
    this.message = this.results.at(-1)?.error ?? "";
    this.token = fields.session ?? "";
    this.tokenAfter = fields.session_after ?? "";
    this.replayContext = fields.replay_context ?? "";
    this.state = fields.transaction ?? "";
    this.cause = fields.cause ?? "";
    this.term = Number(fields.term ?? 0);
    this.wasLogged = Boolean(fields.raft_index);
    this.confirmsEdition = Boolean(fields.edition);
  }

  static parse(body: Spool, requestNumber: number): Reply | Lost {
    try {
      const fields = new JsonReader(body).value() as Fields;
      if (fields.request_number === BigInt(requestNumber)) return new Reply(fields, body);
      return new Lost("the response belongs to another request, or is from Release 4 or earlier");
    } catch {
      return new Lost("the response is not from rqlite++");
    }
  }

  /** The index is that of the failed statement in a batch. */
  error(index?: number): RqliteError {
    if (index === undefined) return new RqliteError(this.message, this.code);
    return new RqliteBatchError(this.message, this.code, index);
  }

  /** Covers the state, the errors, the columns and the typed rows. */
  digest(): string {
    const parts = this.results.map(({ code, error, columns, values }) => [
      code,
      error,
      columns,
      this.#digestOf(values),
    ]);
    return JSON.stringify([this.state, parts]);
  }

  #digestOf(rows: Span | undefined): string {
    if (!rows) return "";
    const { begin, end } = rows;
    if (end - begin <= UNHASHED_BYTES_MAX) return this.body.read(begin, end - begin).toString("latin1");
    const hash = createHash("sha256");
    for (let at = begin; at < end; at += DIGEST_CHUNK_BYTES) {
      hash.update(this.body.read(at, Math.min(DIGEST_CHUNK_BYTES, end - at)));
    }
    return hash.digest("base64");
  }
}
