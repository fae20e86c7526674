/**
 * Resolves the private hosts that a lab's founder names. Unlike a provider's own, one may be this machine, which pods then reach
 * at the named port only.
 */
import { parsePrivateHost } from "../config/private-hosts.ts";
import type { PrivateHost } from "./driver.ts";
import { type LabAddresses, resolveLabEndpoints } from "./lab-endpoints.ts";
import { ADDRESS_CACHE_TTL_MS, type PrivateHostOptions } from "./private-hosts.ts";

/** Returns a function that gives the hosts of the present network file. A change of that file takes effect at once. */
export function labHostReader(
  { labHosts }: Pick<PrivateHostOptions, "labHosts">,
  readAddresses: () => Promise<LabAddresses>,
  now: () => number = () => performance.now(),
): () => Promise<readonly PrivateHost[]> {
  const lastFound = new Map<string, readonly string[]>();
  let cached:
    | { readonly key: string; readonly at: number; readonly hosts: Promise<PrivateHost[]> }
    | undefined;
  const find = async (entries: readonly string[]): Promise<PrivateHost[]> => {
    const addresses = await readAddresses();
    // A lease keeps its addresses for its lifetime, so a brief failure of DNS must not leave it without.
    const lookUp = async (host: string): Promise<readonly string[]> => {
      const found = await addresses.lookUp(host).catch(() => lastFound.get(host) ?? []);
      lastFound.set(host, found);
      return found;
    };
    const endpoints = entries.map((entry) => ({ ...parsePrivateHost(entry), of: "founder" as const }));
    return resolveLabEndpoints(endpoints, { ...addresses, lookUp });
  };
  return async () => {
    const entries = labHosts?.()?.privateHosts ?? [];
    if (entries.length === 0) return [];
    const key = entries.join();
    if (cached?.key !== key || now() - cached.at >= ADDRESS_CACHE_TTL_MS)
      cached = { key, at: now(), hosts: find(entries) };
    return cached.hosts.catch((error: unknown) => {
      cached = undefined;
      throw error;
    });
  };
}
