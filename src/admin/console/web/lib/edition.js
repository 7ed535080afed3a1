// The database's edition, and what in its data does not suit edition 2.
import { can, inWords } from "./api.js";
import { run } from "./db.js";
import { el } from "./el.js";

const kFindingsShown = 50;

/** @param {string} name @param {AbortSignal} [signal] */
export async function pragma(name, signal) {
  const [result] = (await run([`PRAGMA ${name}`], { reads: true, ...(signal && { signal }) })).results;
  if (result?.error) throw new Error(result.error);
  return [...(result?.rows ?? [])];
}

/** Needs the permission `query`. A leader from before editions returns no row. @param {AbortSignal} [signal] */
export const loadEdition = async (signal) => Number((await pragma("edition", signal))[0]?.[0] ?? 1);

/**
 * For data that has just replaced the database, which keeps its edition. It never throws, because the restore has
 * succeeded.
 * @returns {Promise<string[]>}  a heading and its findings, or nothing
 */
export async function editionFindings() {
  try {
    if (!can("query") || (await loadEdition()) < 2) return [];
    const found = (await pragma("edition_check")).map(([, name, detail]) => `${name}: ${detail}`);
    const more = found.length > kFindingsShown ? [`and ${found.length - kFindingsShown} more`] : [];
    const heading = "The database stays in edition 2, and PRAGMA edition_check has findings.";
    return found.length === 0 ? [] : [heading, ...found.slice(0, kFindingsShown), ...more];
  } catch (error) {
    return [`The data could not be checked for edition 2, so run PRAGMA edition_check: ${inWords(error)}`];
  }
}

/** @param {string[]} lines  of editionFindings() */
export function findingsHint([heading, ...findings]) {
  const items = findings.map((text) => el("li", { text }));
  return heading ? [el("div", { class: "hint" }, heading, items.length > 0 && el("ul", {}, items))] : [];
}
