// Transactions that tabs of the query page hold open from one run to the next (docs/transactions.md). They stay open
// while the user looks at another page; a node ends those that take too long.
import { ApiError } from "./api.js";
import { run } from "./db.js";

/** @typedef {{ticket: string, begun: number}} Held  `begun`: milliseconds since 1970 */

/** By tab. @type {Map<number, Held>} */
const held = new Map();

/** @param {number} tab */
export const heldBy = (tab) => held.get(tab);

/** What an answer says about it. @param {number} tab @param {string | null} ticket */
export function keepHeld(tab, ticket) {
  if (ticket === null) held.delete(tab);
  else held.set(tab, { ticket, begun: held.get(tab)?.begun ?? Date.now() });
}

/** Whether the transaction is over, by what was refused. @param {number} tab @param {unknown} error */
export function isOver(tab, error) {
  const over = error instanceof ApiError && error.status === 409;
  if (over) held.delete(tab);
  return over;
}

/** Why it is over; null: it is open, or nobody answers. @param {number} tab @returns {Promise<string | null>} */
export async function whyOver(tab) {
  const own = held.get(tab);
  if (!own) return null;
  try {
    await run([], { tx: own.ticket });
  } catch (error) {
    if (held.get(tab) === own && isOver(tab, error)) return /** @type {ApiError} */ (error).message;
  }
  return null;
}

/** Nobody will ask for it again. @param {number} tab */
export function giveUp(tab) {
  const own = held.get(tab);
  held.delete(tab);
  if (own) run(["ROLLBACK"], { tx: own.ticket }).catch(() => {}); // else it ends by its time
}

window.addEventListener("beforeunload", (event) => {
  if (held.size > 0) event.preventDefault(); // the browser asks whether to leave
});
