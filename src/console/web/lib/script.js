// How the statements of a script are sent when it has transactions of its own.
//
// The API continues after a failed element of a request, but stops at the first error within one SQL string and rolls
// back the transaction that the string began. So a transaction must never be spread over several elements. Nor can the
// script be split into several requests: `PRAGMA foreign_keys=OFF` before BEGIN lasts only as long as its request.
import { firstWord, reads, tokens } from "./sql.js";

/** @typedef {import("./sql.js").Statement & {count: number}} Element  `count`: how many statements it holds */

/** COMMIT, END or ROLLBACK, but not ROLLBACK TO. @param {string} sql */
function endsTransaction(sql) {
  const word = firstWord(sql);
  if (word === "ROLLBACK") return ![...tokens(sql)].some(({ text }) => text.toUpperCase() === "TO");
  return word === "COMMIT" || word === "END";
}

/**
 * Whether these statements open a transaction and leave it open; what BEGIN asks for, as `tx` takes it.
 * @param {string[]} statements
 * @returns {"begin" | "immediate" | null}
 */
export function leavesOpen(statements) {
  const [first = ""] = statements;
  if (firstWord(first) !== "BEGIN" || statements.some(endsTransaction)) return null;
  return [...tokens(first)].some(({ text }) => /^(immediate|exclusive)$/i.test(text)) ? "immediate" : "begin";
}

/**
 * Joins everything from the first BEGIN or SAVEPOINT on into one element. Queries at the end of the script stay
 * separate, so that each has a result of its own.
 * @param {string} source  the text that the statements' offsets refer to
 * @param {import("./sql.js").Statement[]} statements
 * @returns {Element[]}
 */
export function joinTransactions(source, statements) {
  const elements = statements.map((one) => ({ ...one, count: 1 }));
  const first = statements.findIndex((one) => ["BEGIN", "SAVEPOINT"].includes(firstWord(one.text)));
  const last = statements.findLastIndex((one) => !reads(one.text));
  const [from, to] = [statements[first], statements[last]];
  if (from && to) {
    const count = last - first + 1;
    elements.splice(first, count, { text: source.slice(from.begin, to.end), begin: from.begin, end: to.end, count });
  }
  return elements;
}
