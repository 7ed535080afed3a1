// Name lookups. A slow resolver must not make a node appear dead.

import dns, { type LookupAddress, type LookupOptions } from "node:dns";
import { isIP, type LookupFunction } from "node:net";

const SLOW_MS = 200; // after which the previous addresses are used
const SEPARATOR = " at "; // in a node, between HOST:PORT and one of several addresses of that host

const known = new Map<string, LookupAddress[]>();
const running = new Map<string, Promise<LookupAddress[]>>(); // each occupies one of Node's four threads

export function partsOf(node: string): { listed: string; host: string; port: number; address?: string } {
  const [listed = "", address] = node.split(SEPARATOR);
  const colon = listed.lastIndexOf(":");
  return { listed, host: listed.slice(0, colon).replace(/[[\]]/g, ""), port: Number(listed.slice(colon + 1)), address };
}

/** Returns a node for each address of a listed host that has several. */
export async function resolveNodes(nodes: string[]): Promise<string[]> {
  const names = nodes.map((node) => partsOf(node).host).filter((host) => !isIP(host));
  let timer: NodeJS.Timeout | undefined;
  await new Promise((resolve) => {
    timer = setTimeout(resolve, SLOW_MS);
    void Promise.allSettled(names.map((host) => sharedLookup(host, {}))).then(resolve);
  });
  clearTimeout(timer);
  return nodes.flatMap((node) => {
    const families = new Map(known.get(partsOf(node).host)?.map(({ address, family }) => [address, family]));
    const hasSeveral = families.size > new Set(families.values()).size; // one for IPv4 and one for IPv6 are one machine
    return hasSeveral ? [...families.keys()].map((address) => node + SEPARATOR + address) : [node];
  });
}

export const lookup: LookupFunction = (host, options, callback) => {
  const previous = known.get(host);
  let timer: NodeJS.Timeout | undefined;
  new Promise<LookupAddress[]>((resolve, reject) => {
    if (previous) timer = setTimeout(resolve, SLOW_MS, previous);
    sharedLookup(host, options).then(resolve, reject);
  })
    .finally(() => clearTimeout(timer))
    .then(
      (all) => (options.all ? callback(null, all) : callback(null, all[0]?.address ?? "", all[0]?.family)),
      (error) => callback(error, []),
    );
};

function sharedLookup(host: string, options: LookupOptions): Promise<LookupAddress[]> {
  const addresses =
    running.get(host) ??
    new Promise<LookupAddress[]>((resolve, reject) => {
      dns.lookup(host, { ...options, all: true }, (error, all) => {
        if (error) return reject(error);
        known.set(host, all);
        resolve(all);
      });
    }).finally(() => running.delete(host));
  running.set(host, addresses);
  return addresses;
}
