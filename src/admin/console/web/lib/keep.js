// What the browser remembers for a user in this database: open queries, history, choices.
import { session } from "./api.js";

/** @param {string} name */
const key = (name) =>
  `rqlite.${name}${session.database === "main" ? "" : `@${session.database}`}.${session.user ?? ""}`;

/** @typedef {"localStorage" | "sessionStorage"} Store  shared by all windows, or this window's own */

/** @template T @param {string} name @param {T} otherwise @param {Store} [store] @returns {T} */
export function recall(name, otherwise, store = "localStorage") {
  try {
    return JSON.parse(globalThis[store].getItem(key(name)) ?? "null") ?? otherwise;
  } catch {
    return otherwise;
  }
}

/**
 * False if there is no room, or the browser keeps nothing.
 * @param {string} name @param {unknown} value @param {Store} [store]
 */
export function keep(name, value, store = "localStorage") {
  try {
    globalThis[store].setItem(key(name), JSON.stringify(value));
    return true;
  } catch {
    return false;
  }
}
