// Where the consoles of the databases are. Each has its own, at ROOT/d/NAME/console/, and ROOT/console/ is that of `main`.
// ROOT is the path prefix of a reverse proxy, or empty. No DOM: values in, values out.

/** @typedef {Pick<import("./api.js").Me, "database" | "prefixed" | "default_database" | "databases">} Place */

/**
 * ROOT, with a final slash. Null if a proxy maps the page's address to one database, so that no other can be reached.
 * @param {string} page  the URL of this console @param {Place} me
 */
export function rootOf(page, me) {
  const base = new URL("..", page).pathname;
  if (!me.prefixed) return me.database === "main" || me.database === me.default_database ? base : null;
  const own = `d/${me.database}/`;
  return base.endsWith(`/${own}`) ? base.slice(0, -own.length) : null;
}

/** The path of a database's console. @param {string} root @param {string} name @param {Place} me */
export const consoleOf = (root, name, me) =>
  name === "main" && !me.default_database ? `${root}console/` : `${root}d/${name}/console/`;

/**
 * The database whose console must be opened instead of ROOT/console/, or null. Requests from there go to the default
 * database of whoever is logged in, so the page of such a user must name its database.
 * @param {Place} me
 */
export function destination(me) {
  if (me.prefixed) return null;
  if (me.default_database) return me.databases.includes(me.default_database) ? me.default_database : "main";
  return me.databases.includes("main") ? null : (me.databases[0] ?? null);
}

/** A database without tables has one page. */
export const kEmptyBytes = 4096;

/**
 * The database to open instead of an empty `main`: the largest, or null if none has data.
 * @param {{name: string, bytes: number}[]} entries  of GET /databases @param {string[]} usable
 */
export function withData(entries, usable) {
  const filled = entries.filter(({ name, bytes }) => usable.includes(name) && bytes > kEmptyBytes);
  if (filled.some(({ name }) => name === "main")) return null;
  return filled.sort((a, b) => b.bytes - a.bytes)[0]?.name ?? null;
}

/** @param {string[]} patterns  `shop`, `tenant-*` or `*` @param {string} name */
export const matches = (patterns, name) =>
  patterns.some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : pattern === name));
