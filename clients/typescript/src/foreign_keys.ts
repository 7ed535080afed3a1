// A dump begins with PRAGMA foreign_keys=OFF, and a migration can fail before it turns them on again. Later calls of
// the client must not inherit that. PRAGMAs alone are the application's settings, and stay unless they fail.

import { runBatch } from "./queries";
import type { Session } from "./session";
import { type Bound, bind } from "./values";

/** `fallback` is the setting of a user without the permission query, who cannot read it. */
export async function keepingForeignKeys<T>(
  session: Session,
  script: Bound[],
  fallback: boolean,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  const pragmas = script.filter(({ verb }) => verb === "PRAGMA");
  if (script.length === 1 || !pragmas.some(({ sql }) => /foreign_keys/i.test(sql))) return work(session);
  const [before] = await runBatch(session, [bind({ sql: "PRAGMA foreign_keys", signal: script[0]?.signal })], "number");
  const wereOn = Boolean(before?.rows[0]?.[0] ?? fallback);
  let isDeliberate = false;
  try {
    const result = await work(session);
    isDeliberate = pragmas.length === script.length;
    return result;
  } finally {
    session.owesForeignKeys = wereOn && !isDeliberate;
  }
}
