// What the browser remembers for a user in this database: open queries, history, choices.
import { session } from "./api.js";

/** @param {string} name */
const key = (name) =>
  `rqlite.${name}${session.database === "main" ? "" : `@${session.database}`}.${session.user ?? ""}`;

/** @template T @param {string} name @param {T} otherwise @returns {T} */
export function recall(name, otherwise) {
  try {
    return JSON.parse(localStorage.getItem(key(name)) ?? "null") ?? otherwise;
  } catch {
    return otherwise;
  }
}

/** False if there is no room, or the browser keeps nothing. @param {string} name @param {unknown} value */
export function keep(name, value) {
  try {
    localStorage.setItem(key(name), JSON.stringify(value));
    return true;
  } catch {
    return false;
  }
}
