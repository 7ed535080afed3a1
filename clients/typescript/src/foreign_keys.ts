// A script can leave foreign keys off by accident, as a dump does, or because the next call continues a migration. The
// driver cannot tell which, so it enforces them again, but runs none of their actions until the application has sent
// PRAGMA foreign_keys=ON. docs/develop/drivers.md has the rules, and docs/design/0028-drivers.md the reasons.

import type { Row } from "./api";
import { misuse } from "./errors";
import { resultSetOf } from "./results";
import type { Session } from "./session";
import type { Settings } from "./url";
import { type Bound, bind } from "./values";

const ACTIONS_REFUSED =
  "the statement was not executed, because it can run an ON DELETE or ON UPDATE action, and an earlier call has left " +
  "foreign keys off; send PRAGMA foreign_keys=ON to allow the actions, or PRAGMA foreign_keys=OFF to continue a " +
  "migration, or add foreign_keys_after_script=restore or keep to the URL";

/** PRAGMAs alone are the application's settings, and stay unless they fail. */
export async function keepingForeignKeys<T>(
  session: Session,
  script: Bound[],
  { foreignKeys: fallback, foreignKeysAfterScript: mode }: Settings,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  const settings = script.filter(({ foreignKeys }) => foreignKeys);
  const [firstSetting] = settings;
  if (script.length === 1 || !firstSetting || mode === "keep") return work(session);
  const signal = script[0]?.signal;
  const [before] = await query(session, bind({ sql: "PRAGMA foreign_keys", signal }));
  const wereOn = Boolean(before?.[0] ?? fallback); // a user without the permission query gets no rows
  if (session.foreignKeys === "guarded" && firstSetting.foreignKeys === "ON" && firstSetting !== script[0]) {
    await session.run("PRAGMA foreign_keys=OFF", signal); // it turns them on later, so it expects them off until then
  }
  let isDeliberate = false;
  let isFinished = false; // its last PRAGMA turns them on, which SQLite ignores in a transaction
  try {
    const result = await work(session);
    isDeliberate = script.every(({ verb }) => verb === "PRAGMA");
    isFinished = settings.at(-1)?.foreignKeys === "ON";
    return result;
  } finally {
    session.owesForeignKeys = wereOn && !isDeliberate && session.foreignKeys === "OFF";
    if (session.owesForeignKeys) session.foreignKeys = mode === "guard" && !isFinished ? "guarded" : "ON";
  }
}

/** Throws if the first statement can run an action. Otherwise it returns that statement and its direct repetitions. */
export async function checkedForActions(session: Session, group: Bound[], index?: number): Promise<Bound[]> {
  const [first] = group;
  if (first && (first.changesRows || first.verb === "DROP")) {
    // A node applies all settings of the session to a query only if its text has the word PRAGMA.
    const json = `["EXPLAIN /* PRAGMA */ ${first.json.slice(2)}`;
    const explain = { ...first, json, verb: "EXPLAIN", onlyReads: true, changesRows: false };
    if (hasAction(await query(session, [explain], index))) throw misuse(ACTIONS_REFUSED);
  }
  const end = group.findIndex(({ sql }) => sql !== first?.sql);
  return end < 0 ? group : group.slice(0, end);
}

/** SQLite compiles an action as a subprogram that writes and has no name. Without rows, nothing is known. */
function hasAction(program: Row[]): boolean {
  let inAction = false;
  for (const [i, row] of program.entries()) {
    if (row[1] === "Init") inAction = i > 0 && row[5] === null;
    if (inAction && row[1] === "OpenWrite") return true;
  }
  return program.length === 0;
}

/** The index is that of the statement in a batch. */
async function query(session: Session, statements: Bound[], index?: number): Promise<Row[]> {
  const reply = await session.execute(statements);
  if (reply.code) throw reply.error(index);
  const [statement] = statements;
  return resultSetOf(statement && { statement, result: reply.results[0] ?? {}, body: reply.body }, "auto").rows;
}
