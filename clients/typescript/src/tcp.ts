// What Linux knows about the TCP connections. Node.js has no getsockopt().

import { readFile } from "node:fs/promises";

// An established connection: its two ports, its retransmissions and its keepalive probes in a row.
const CONNECTION = /^ *\d+: \w+:(\w+) \w+:(\w+) 01 \S+ \S+ (\w+) +\d+ +(\d+)/gm;
const UNACKNOWLEDGED_MAX = 2;

/** The "LOCAL REMOTE" ports of those whose packets get no acknowledgment. The kernel would wait for 15 minutes. */
export async function unacknowledged(): Promise<string[]> {
  if (process.platform !== "linux" || "Deno" in globalThis) return []; // Deno would ask for all permissions
  const tables = await Promise.all(
    ["tcp", "tcp6"].map((name) => readFile(`/proc/net/${name}`, "latin1").catch(() => "")),
  );
  return [...tables.join("").matchAll(CONNECTION)]
    .filter(([, , , resent, probes]) => Math.max(Number(`0x${resent}`), Number(probes)) > UNACKNOWLEDGED_MAX)
    .map(([, local, remote]) => `${Number(`0x${local}`)} ${Number(`0x${remote}`)}`);
}
