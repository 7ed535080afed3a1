// What a failed request or statement did to the database (docs/reference/errors.md). The server says so; only a response
// without its word, from an older node or a proxy, is judged here. Pure.

/** @typedef {"none" | "committed" | "unknown"} Effect */

export const kEffectHeader = "X-Rqlite-Effect";

/**
 * @param {object} failure
 * @param {string | null} [failure.effect]  the header of the response, or the field of the statement
 * @param {number} [failure.status]  of a request that failed as a whole; 0: there was no complete response
 * @param {string} [failure.code]  of a statement of /db/session
 * @returns {Effect}
 */
export function effectOf({ effect, status, code }) {
  if (effect) return effect === "none" || effect === "committed" ? effect : "unknown";
  if (status === undefined) return code === "OUTCOME_UNKNOWN" ? "unknown" : "none";
  const refused = (status >= 400 && status < 500 && status !== 408) || status === 501;
  return refused ? "none" : "unknown";
}

/** @type {Record<Effect, string>} */
export const kConsequences = {
  none: "Nothing was changed.",
  committed: "The change was committed nevertheless: do not repeat it.",
  unknown: "The outcome is unknown: check whether it took effect before you repeat it.",
};

/** Closing the connection does not stop a write. */
export const kStillRunning =
  "It may still be running and take effect. Check the Activity page, which can cancel a running statement, and the data before you repeat it.";
