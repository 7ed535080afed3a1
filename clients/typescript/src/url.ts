// The URL of docs/develop/drivers.md. No error repeats a part that could belong to a password.

import { RqliteError } from "./errors";
import { contextFor, type TlsFiles } from "./tls";

const URL_PATTERN = /^rqlite(s?):\/\/(?:([^/?#]*)@)?([^/?#@]+)(?:\/([^/?#@]*)\/?)?(?:\?([^#]*))?$/i;
const HOST_PATTERN = /^(\[[0-9a-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?$/i;
const OPTIONS = (
  "failover_timeout statement_timeout level replay transaction_mode foreign_keys foreign_keys_after_script " +
  "ca cert key edition"
).split(" ");
const MODES = ["deferred", "immediate", "exclusive", "concurrent", "read_committed"];
const UNITS_MS: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
const TIMER_MAX_MS = 2 ** 31 - 1; // a longer timer fires immediately
const FORM =
  "the URL must look like rqlite://USER:PASSWORD@HOST1:4001,HOST2:4001/DATABASE, or begin with rqlites:// for TLS; " +
  "percent-encode / ? and # in a password";

export interface Settings {
  nodes: string[]; // HOST:PORT
  prefix: string; // of every path; it selects the database
  user: string;
  headers: Record<string, string>;
  tls: TlsFiles | undefined;
  tlsFiles: string; // equal for equivalent configurations
  failoverTimeoutMs: number;
  statementTimeoutMs: number; // 0: none
  level: string;
  lease: string; // appended to the level. An older node ignores it, but would take the level "lease" for "weak"
  replay: boolean;
  foreignKeys: boolean;
  foreignKeysAfterScript: string;
  transactionMode: string | undefined;
  edition: string | undefined; // that the database must have
}

type Options = Map<string, string>;

export function parseUrl(url: string): Settings {
  const match = URL_PATTERN.exec(String(url).trim());
  if (!match) throw invalid(FORM);
  const [, secure, login = "", hosts = "", database = "", query = ""] = match;
  const options = parseOptions(query);
  const [user = "", ...password] = login.split(":").map(decode);
  const files: TlsFiles = [options.get("ca"), options.get("cert"), options.get("key")];
  if (!secure && files.some(Boolean)) throw invalid("ca, cert and key need TLS, which rqlites:// enables");
  if (files[2] && !files[1]) throw invalid("key needs cert");
  if (secure) contextFor(files);
  const credentials = Buffer.from(`${user}:${password.join(":")}`).toString("base64");
  return {
    nodes: [...new Set(hosts.split(",").map(parseNode))],
    prefix: database && `/d/${encodeURIComponent(decode(database))}`,
    user,
    headers: login ? { Authorization: `Basic ${credentials}` } : {},
    tls: secure ? files : undefined,
    tlsFiles: secure ? JSON.stringify(files) : "",
    failoverTimeoutMs: duration(options, "failover_timeout") ?? 30_000,
    statementTimeoutMs: duration(options, "statement_timeout") ?? 0,
    ...levelOf(choice(options, "level", ["lease", "linearizable", "strong", "weak", "none", "auto"])),
    replay: isOn(options, "replay"),
    foreignKeys: isOn(options, "foreign_keys"),
    foreignKeysAfterScript: choice(options, "foreign_keys_after_script", ["guard", "keep", "restore"]) ?? "guard",
    transactionMode: choice(options, "transaction_mode", MODES),
    edition: choice(options, "edition", ["1", "2"]),
  };
}

function invalid(message: string): RqliteError {
  return new RqliteError(message, "URL_INVALID");
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalid("the URL is malformed; write % as %25");
  }
}

function parseNode(text: string): string {
  const [, host, port = "4001"] = HOST_PATTERN.exec(text.trim()) ?? [];
  if (host && Number(port) > 0 && Number(port) < 65536) return `${host}:${Number(port)}`;
  throw invalid("each host in the URL must be NAME, NAME:PORT or [IPV6]:PORT, separated by commas");
}

function parseOptions(query: string): Options {
  const options: Options = new Map();
  for (const [name, value] of new URLSearchParams(query)) {
    if (!OPTIONS.includes(name)) {
      throw invalid(query.includes("@") ? FORM : `unknown option ${name}; the options are ${OPTIONS.join(", ")}`);
    }
    if (options.has(name)) throw invalid(`the URL has the option ${name} twice`);
    options.set(name, value);
  }
  return options;
}

function choice(options: Options, name: string, choices: string[]): string | undefined {
  const value = options.get(name)?.toLowerCase();
  if (value === undefined || choices.includes(value)) return value;
  throw invalid(`${name} must be one of ${choices.join(", ")}`);
}

function isOn(options: Options, name: string): boolean {
  const value = options.get(name) ?? "on";
  if (/^(on|true|1|yes)$/i.test(value)) return true;
  if (/^(off|false|0|no)$/i.test(value)) return false;
  throw invalid(`${name} must be on or off`);
}

function duration(options: Options, name: string): number | undefined {
  const text = options.get(name)?.toLowerCase();
  if (text === undefined) return undefined;
  let total = 0;
  const rest = text.replace(/(\d*\.?\d+)(ms|s|m|h|$)/g, (_, count: string, unit: string) => {
    total += Number(count) * (UNITS_MS[unit] ?? 1000);
    return "";
  });
  if (rest || !text) throw invalid(`${name} must be a number of seconds, or a duration such as 500ms, 30s or 5m`);
  return Math.min(total, TIMER_MAX_MS);
}

function levelOf(chosen: string | undefined): Pick<Settings, "level" | "lease"> {
  if (chosen !== undefined && chosen !== "lease") return { level: chosen, lease: "" };
  return { level: "linearizable", lease: chosen ? "&lease" : "&lease=auto" };
}
