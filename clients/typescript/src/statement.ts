// What the driver has to know about SQL before it sends it.

import { misuse } from "./errors";

const TOKEN =
  /\ufeff|--[^\n]*|\/\*.*?(?:\*\/|$)|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|\?\d*|[:@$]?[\w\x80-\uffff][\w$\x80-\uffff]*|\S/gs;
const IGNORED = /^(\ufeff|--|\/\*)/;
const TRIGGER = /^(EXPLAIN (QUERY PLAN )?)?CREATE (TEMP |TEMPORARY )?TRIGGER /i;
const PLAIN =
  /^((BEGIN|COMMIT|END|ROLLBACK)( TRANSACTION)?|BEGIN (DEFERRED|CONCURRENT|READ COMMITTED|TRANSACTION READONLY))$/i;
const SETS_EDITION = /^PRAGMA (\S+ \. )?\W?EDITION\W? [=(]/i;
const READS = ["SELECT", "VALUES", "EXPLAIN"];
const CHANGES = ["INSERT", "REPLACE", "UPDATE", "DELETE"];
const CONTROLS = ["BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "ROLLBACK TO"];
const PARAMETERS_MAX = 250_000; // above SQLite's limit
const CACHED_SCRIPTS_MAX = 1000;
const CACHED_CHARACTERS_MAX = 1 << 20; // of all scripts
const SCRIPT_CHARACTERS_MAX = 16_000; // V8 hashes only the length of a much longer string

const cache = new Map<string, readonly Statement[]>();
let cachedCharacters = 0;

export interface Statement {
  sql: string;
  sqlAsJson: string;
  verb: string; // the keyword after any WITH clause, "COMMIT" for END, or "ROLLBACK TO"
  savepoint: string; // if the verb takes one; in upper case
  parameters: string[]; // by position, as written; empty where ?NNN has left a gap
  onlyReads: boolean;
  changesRows: boolean;
  controlsTransaction: boolean;
  isPlain: boolean; // a well-formed COMMIT, ROLLBACK, or BEGIN that takes no lock: it need not be sent immediately
  isConcurrent: boolean; // it makes its transaction a concurrent one
  setsEdition: boolean;
  foreignKeys: string; // "ON" or "OFF" if it is a PRAGMA that sets them
}

/** Omits empty statements. Calls with the same text can share the result. */
export function parseScript(text: string): readonly Statement[] {
  if (typeof text !== "string") throw new TypeError("the SQL must be a string");
  if (text.length > SCRIPT_CHARACTERS_MAX) return split(text);
  const known = cache.get(text);
  if (known) return known;
  const copy = ` ${text}`.slice(1); // a substring would keep its whole source, such as a dump, in memory
  const statements = split(copy);
  if (cache.size === CACHED_SCRIPTS_MAX || cachedCharacters > CACHED_CHARACTERS_MAX) {
    cache.clear();
    cachedCharacters = 0;
  }
  cache.set(copy, statements);
  cachedCharacters += text.length;
  return statements;
}

function split(text: string): Statement[] {
  if (/[\0\p{Surrogate}]/u.test(text)) throw misuse("the SQL must be valid Unicode without null characters");
  const statements: Statement[] = [];
  let tokens: string[] = [];
  let begin = 0;
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (token === ";" && !isInTrigger(tokens)) {
      if (tokens.length > 0) statements.push(examine(text.slice(begin, index), tokens));
      tokens = [];
    } else if (!IGNORED.test(token)) {
      if (tokens.length === 0) begin = index;
      tokens.push(token);
    }
  }
  if (tokens.length > 0) statements.push(examine(text.slice(begin), tokens));
  const hidesEdition = statements.length > 1 && statements.some((one) => one.setsEdition); // the server gets it alone
  if (hidesEdition) throw misuse("a script cannot change the edition; send PRAGMA edition alone");
  return statements;
}

function isInTrigger(tokens: string[]): boolean {
  return TRIGGER.test(tokens.slice(0, 7).join(" ")) && upper(tokens.slice(-2).join("")) !== ";END";
}

function examine(sql: string, tokens: string[]): Statement {
  const verb = verbOf(tokens);
  const controlsTransaction = CONTROLS.includes(verb);
  return {
    sql,
    sqlAsJson: JSON.stringify(sql),
    verb,
    savepoint: controlsTransaction ? upper(unquote(tokens.at(-1) ?? "")) : "",
    parameters: parametersOf(tokens),
    onlyReads: READS.includes(verb),
    changesRows: CHANGES.includes(verb),
    controlsTransaction,
    isPlain: controlsTransaction && PLAIN.test(tokens.join(" ")),
    isConcurrent: ["BEGIN", "PRAGMA"].includes(verb) && tokens.map(upper).includes("CONCURRENT"),
    setsEdition: verb === "PRAGMA" && SETS_EDITION.test(tokens.join(" ")),
    foreignKeys: verb === "PRAGMA" ? foreignKeysSetBy(tokens) : "",
  };
}

function foreignKeysSetBy(tokens: string[]): string {
  const [name, , value] = tokens.slice(tokens[2] === "." ? 3 : 1).map((token) => upper(unquote(token)));
  if (name !== "FOREIGN_KEYS" || value === undefined) return "";
  return ["ON", "TRUE", "YES", "1"].includes(value) ? "ON" : "OFF";
}

function verbOf(tokens: string[]): string {
  const verb = upper(tokens[0] ?? "");
  if (verb === "END") return "COMMIT";
  if (verb === "ROLLBACK" && tokens.map(upper).includes("TO")) return "ROLLBACK TO";
  if (verb !== "WITH") return verb;
  let depth = 0;
  for (const [i, token] of tokens.entries()) {
    if (token === "(") depth++;
    if (token === ")") depth--;
    if (depth === 0 && tokens[i - 1] === ")" && [...READS, ...CHANGES].includes(upper(token))) return upper(token);
  }
  return verb;
}

function parametersOf(tokens: string[]): string[] {
  const names: string[] = [];
  const seen = new Set<string>();
  for (const token of tokens) {
    if (token === "?" || (/^[:@$]./s.test(token) && !seen.has(token))) {
      seen.add(token);
      names.push(token);
    } else if (token.startsWith("?")) {
      const number = Number(token.slice(1));
      if (number > 0 && number <= PARAMETERS_MAX) names[number - 1] ??= token;
    }
  }
  return Array.from(names, (name) => name ?? "");
}

function unquote(name: string): string {
  const quote = name.charAt(0);
  if (quote === "[") return name.slice(1, -1);
  return "'\"`".includes(quote) ? name.slice(1, -1).replaceAll(quote + quote, quote) : name;
}

/** Folds only ASCII, as SQLite does. */
function upper(text: string): string {
  return text.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
}
