// What Linux knows about the TCP connections. Node.js has no getsockopt().

import { readFile } from "node:fs/promises";

// An established connection: its two ports, its retransmissions and its keepalive probes in a row.
const CONNECTION = /^ *\d+: \w+:(\w+) \w+:(\w+) 01 \S+ \S+ (\w+) +\d+ +(\d+)/gm;
const UNACKNOWLEDGED_MAX = 2;

/** Deno permits it only with all permissions, and would otherwise ask for them. */
function mayReadProc(): boolean {
  const { Deno } = globalThis as { Deno?: { permissions: { querySync(what: object): { state: string } } } };
  const names = ["read", "write", "net", "env", "sys", "run", "ffi", "import"];
  return !Deno || names.every((name) => Deno.permissions.querySync({ name }).state === "granted");
}

/** The "LOCAL REMOTE" ports of those whose packets get no acknowledgment. The kernel would wait for 15 minutes. */
export async function unacknowledged(): Promise<string[]> {
  if (process.platform !== "linux" || !mayReadProc()) return [];
  const tables = await Promise.all(
    ["tcp", "tcp6"].map((name) => readFile(`/proc/net/${name}`, "latin1").catch(() => "")),
  );
  return [...tables.join("").matchAll(CONNECTION)]
    .filter(([, , , resent, probes]) => Math.max(Number(`0x${resent}`), Number(probes)) > UNACKNOWLEDGED_MAX)
    .map(([, local, remote]) => `${Number(`0x${local}`)} ${Number(`0x${remote}`)}`);
}
