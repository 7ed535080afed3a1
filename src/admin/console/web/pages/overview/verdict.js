// Whether the data is safe, in words. The server's findings decide what is a fault. This adds only that a protection
// which is absent, or about which nothing is known, is never shown as good. No DOM: values in, texts out.
import { kEmptyBytes } from "../../lib/databases.js";
import { bytes, day, duration, list, plural } from "../../lib/format.js";

/**
 * @typedef {object} Report  of api/safety. Times are Unix times in seconds, and 0 means never
 * @property {number} now
 * @property {Finding[]} findings
 * @property {Database[]} databases
 * @property {Machine[]} [nodes]  absent if the user may not see them
 *
 * @typedef {object} Database
 * @property {string} name
 * @property {number} voters
 * @property {number} current  the voters that report a working copy
 * @property {number} [bytes]
 * @property {{backup?: number, test_restore?: number, archive?: {restorable: boolean, lag: number}}} [jobs]
 *   those that are enabled on the leader; absent if no leader has reported
 *
 * @typedef {object} Machine  only `id` if it has not reported
 * @property {string} id
 * @property {{capacity: number, free: number, room: number}} [disk]
 * @property {(number | null)[]} [certificates]  when each expires; null: it is unreadable
 *
 * @typedef {object} Check
 * @property {Level} level
 * @property {string} value
 * @property {string} detail
 * @property {number} [risk]  orders checks of the same level
 *
 * @typedef {"none" | "good" | "unknown" | "warn" | "bad"} Level  "none": there is nothing to check
 * @typedef {import("../cluster/findings.js").Finding} Finding
 */

const kLevels = ["none", "good", "unknown", "warn", "bad"];

/** @type {(level: Level, value: string, detail: string, risk?: number) => Check} */
const check = (level, value, detail, risk) => ({ level, value, detail, risk });
const unknown = (/** @type {string} */ why) => check("unknown", "Unknown", why);
const kNoLeader = unknown("No leader has reported.");
const kSilent = unknown("The node has not reported.");
const kNoData = check("none", "No data yet", "Archiving begins with the first write.");

/** @type {(a: Check, b: Check) => number} */
const worstFirst = (a, b) => kLevels.indexOf(b.level) - kLevels.indexOf(a.level) || (b.risk ?? 0) - (a.risk ?? 0);
const span = (/** @type {number} */ seconds) => (seconds < 60 ? `${seconds} s` : duration(seconds * 1000));
const isEmpty = (/** @type {Database} */ { jobs, bytes = Number.POSITIVE_INFINITY }) =>
  jobs?.archive?.restorable === false && jobs.archive.lag === 0 && bytes <= kEmptyBytes;

/** @param {number} time @param {number} now @param {string} detail */
function succeeded(time, now, detail) {
  if (time > now + 60) return unknown("The last success is dated in the future. Check the clocks.");
  return check("good", `${span(Math.max(now - time, 0))} ago`, detail, now - time);
}

/** @param {Database} database */
function copies({ voters, current, jobs }) {
  const value = `${current} of ${voters}`;
  const spare = current - (Math.floor(voters / 2) + 1);
  if (!jobs) return check("unknown", value, kNoLeader.detail);
  if (spare <= 0) return check("warn", value, "Tolerates no failure.", -spare);
  return check(current < voters ? "warn" : "good", value, `Tolerates ${plural(spare, "failure")}.`, -spare);
}

/** @param {Database} database @param {number} now */
function backup(database, now) {
  if (!database.jobs) return kNoLeader;
  if (isEmpty(database)) return kNoData;
  const { archive, backup } = database.jobs;
  if (archive?.restorable) {
    const value = archive.lag === 0 ? "Up to date" : `${span(archive.lag)} behind`;
    return check("good", value, "Writes are archived continuously.", archive.lag);
  }
  if (backup) return succeeded(backup, now, "Later writes are only on the nodes.");
  if (archive) return check("warn", "None yet", "Nothing is known to be restorable.");
  if (backup === 0) return unknown("This leader has not confirmed a backup yet.");
  return check("warn", "Not set up", "Set -history or -auto-backup.");
}

/** @param {Database} database @param {number} now */
function restore(database, now) {
  if (!database.jobs) return kNoLeader;
  if (isEmpty(database)) return kNoData;
  const { archive, test_restore: time } = database.jobs;
  if (time) return succeeded(time, now, "A test restore matched the live data.");
  if (time === 0) return check("warn", "None yet", "None has succeeded on this leader.");
  return check("warn", "Not set up", `Set ${archive ? "" : "-history and "}-history-verify-int.`);
}

/** @param {Machine} machine */
function disk({ disk }) {
  if (!disk) return kSilent;
  return check("good", `${bytes(disk.free)} free`, `Databases can grow by ${bytes(disk.room)}.`, -disk.room);
}

/** @param {Machine} machine @param {number} now */
function certificate({ certificates }, now) {
  if (!certificates) return kSilent;
  if (certificates.length === 0) return check("none", "No TLS", "Connections are not encrypted.");
  if (certificates.includes(null)) return check("bad", "Unreadable", "A certificate cannot be read.");
  const end = Math.min(...certificates.map(Number));
  if (end <= now) return check("bad", "Expired", `The first expired on ${day(end * 1000)}.`, -end);
  return check("good", `${span(end - now)} left`, `The first expires on ${day(end * 1000)}.`, -end);
}

/**
 * `codes`: of the findings about this topic. `failed`: replaces the value if one of them is critical.
 * @template T @typedef {{title: string, of: (subject: T, now: number) => Check, codes: RegExp, failed?: string}} Topic
 */

/** @type {Topic<Database>[]} */
const kDatabaseTopics = [
  { title: "Copies", of: copies, codes: /^(no_(quorum|cluster)|copy_failed|quarantined|diverged|lost)$|voters/ },
  { title: "Last backup", of: backup, codes: /backup|^history_|^catalog_unsaved$/, failed: "At risk" },
  { title: "Verified restore", of: restore, codes: /^test_restore$/, failed: "Failed" },
];
/** @type {Topic<Machine>[]} */
const kMachineTopics = [
  { title: "Disk space", of: disk, codes: /^disk_(low|full)$/ },
  { title: "Certificates", of: certificate, codes: /^certificate$/ },
];

/** @template T @param {Topic<T>[]} topics @param {T} subject @param {Finding[]} findings @param {number} now */
function checksOf(topics, subject, findings, now) {
  return topics.map(({ of, codes, failed }) => {
    const own = of(subject, now);
    if (of === backup && findings.some(({ code }) => code === "awaits_rebuild" || code === "not_restored"))
      return check("bad", "Not restored", "See the findings.");
    const found = findings.filter((finding) => codes.test(finding.code));
    if (found.some((finding) => finding.severity === "critical"))
      return check("bad", failed ?? own.value, "See the findings.", own.risk);
    if (found.length === 0 || own.level === "warn" || own.level === "bad") return own;
    return check("warn", own.value, "See the findings.", own.risk);
  });
}

/** The worst check of each topic. @param {{title: string}[]} topics @param {{name: string, checks: Check[]}[]} rows */
function cardsOf(topics, rows) {
  return topics.map(({ title }, i) => {
    const all = rows.map(({ name, checks }) => ({ name, ...checks[i] })).sort(worstFirst);
    if (all.length === 0) return { title, ...unknown("Your permissions do not cover this.") };
    const [worst] = all;
    const standsOut = worst.level !== "good" && all.some((one) => one.level !== worst.level);
    return { title, ...worst, detail: standsOut ? `${worst.name}: ${worst.detail}` : worst.detail };
  });
}

/** @param {Finding[]} findings @param {(Check & {title: string})[]} cards */
function headline(findings, cards) {
  const titles = (/** @type {Level} */ level) =>
    list(cards.filter((card) => card.level === level).map((card) => card.title.toLowerCase()));
  const [bad, warn, open] = [titles("bad"), titles("warn"), titles("unknown")];
  const detail = [
    findings.length > 0 && `${plural(findings.length, "finding")}.`,
    bad && `Critical: ${bad}.`,
    warn && `Check: ${warn}.`,
    open && `Unknown: ${open}.`,
  ]
    .filter(Boolean)
    .join(" ");
  if (bad || findings.some((finding) => finding.severity === "critical"))
    return check("bad", "The cluster needs attention now", detail);
  if (warn) return check("warn", "Your data is not fully protected", detail);
  if (findings.length > 0) return check("warn", "The cluster needs attention", detail);
  if (open) return check("unknown", "Not everything could be checked", detail);
  if (cards.some((card) => card.value === kNoData.value))
    return check("none", "There is no data yet", "If you expected data here, do not write to this cluster.");
  return check(
    "good",
    "Your data is safe",
    "It is replicated and backed up, a test restore succeeded, and there are no findings.",
  );
}

/** @param {Report} report */
export function judge({ now, findings, databases, nodes = [] }) {
  const about = (/** @type {"database" | "node"} */ key, /** @type {string} */ name) =>
    findings.filter((finding) => (finding[key] ?? name) === name);
  const databaseRows = databases.map((one) => ({
    ...one,
    checks: checksOf(kDatabaseTopics, one, about("database", one.name), now),
  }));
  const machineRows = nodes
    .map((one) => ({ ...one, name: one.id, checks: checksOf(kMachineTopics, one, about("node", one.id), now) }))
    .sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true }));
  const cards = [...cardsOf(kDatabaseTopics, databaseRows), ...cardsOf(kMachineTopics, machineRows)];
  return { headline: headline(findings, cards), cards, findings, databases: databaseRows, nodes: machineRows };
}

/** While there is no current report. @param {string} title @param {string} why @returns {ReturnType<typeof judge>} */
export function withoutReport(title, why) {
  const cards = [...kDatabaseTopics, ...kMachineTopics].map(({ title }) => ({ title, ...unknown("") }));
  return { headline: check("unknown", title, why), cards, findings: [], databases: [], nodes: [] };
}
