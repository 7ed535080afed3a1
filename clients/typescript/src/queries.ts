// The ways to run statements that a client, a connection and a transaction have in common.

import { setImmediate as yieldToEventLoop } from "node:timers/promises";
import type { InArgs, InStatement, IntMode, ResultSet, Row } from "./api";
import { checkedForActions } from "./foreign_keys";
import { type Outcome, resultSetOf, rowsOf } from "./results";
import type { Session } from "./session";
import { Spool } from "./spool";
import { type Bound, bind, bindScript } from "./values";

const GROUP_STATEMENTS_MAX = 500;
const GROUP_BYTES_MAX = 1 << 20;
const ROWS_PER_TURN = 1000; // of the event loop

export abstract class Queries {
  constructor(protected readonly intMode: IntMode) {}

  /** Calls the work with a session that is suitable for these statements. */
  protected abstract withSession<T>(statements: Bound[], work: (session: Session) => Promise<T>): Promise<T>;

  async execute(statement: InStatement, args?: InArgs): Promise<ResultSet> {
    const [outcome] = await this.#run(bind(statement, args));
    return resultSetOf(outcome, this.intMode, wantsPositions(statement));
  }

  async executeMultiple(sql: string): Promise<void> {
    await this.#run(bindScript(sql));
  }

  async *iterate(statement: InStatement, args?: InArgs): AsyncIterableIterator<Row> {
    const spool = new Spool(true);
    try {
      const [outcome] = await this.#run(bind(statement, args), spool);
      let count = 0;
      for (const row of rowsOf(outcome, this.intMode, wantsPositions(statement))) {
        yield row;
        if (++count % ROWS_PER_TURN === 0) await yieldToEventLoop();
      }
    } finally {
      spool.close();
    }
  }

  #run(statements: Bound[], into?: Spool): Promise<Outcome[]> {
    return this.withSession(statements, (session) => runAll(session, statements, into));
  }
}

function wantsPositions(statement: InStatement): boolean {
  return typeof statement === "string" || statement.positions !== false;
}

/** Returns a result for each element: that of its last statement. */
export async function runBatch(session: Session, elements: Bound[][], intMode: IntMode): Promise<ResultSet[]> {
  const indexes = elements.flatMap((statements, index) => statements.map(() => index));
  const outcomes = await runAll(session, elements.flat(), undefined, indexes);
  const byIndex = new Map(outcomes.map((outcome, i) => [indexes[i], outcome]));
  return elements.map((_, index) => resultSetOf(byIndex.get(index), intMode));
}

/** Stops at the first error, which gets its statementIndex from the indexes. */
async function runAll(session: Session, statements: Bound[], into?: Spool, indexes?: number[]): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  while (outcomes.length < statements.length) {
    const done = outcomes.length;
    let group = firstGroup(statements.slice(done, done + (session.inTransaction ? GROUP_STATEMENTS_MAX : 1)));
    if (session.foreignKeys === "guarded") group = await checkedForActions(session, group, indexes?.[done]);
    const reply = await session.execute(group, into);
    if (reply.code) throw reply.error(indexes?.[done + reply.results.length - 1]);
    outcomes.push(...group.map((statement, i) => ({ statement, result: reply.results[i] ?? {}, body: reply.body })));
  }
  return outcomes;
}

/** The leading statements that can share a request. */
function firstGroup(statements: Bound[]): Bound[] {
  let bytes = 0;
  const end = statements.findIndex(({ json, controlsTransaction, signal }) => {
    bytes += json.length;
    return controlsTransaction || signal !== statements[0]?.signal || bytes > GROUP_BYTES_MAX;
  });
  return end < 0 ? statements : statements.slice(0, Math.max(end, 1));
}
