import { Resolver } from "node:dns/promises";
import { containsAddress, isPublicAddress, toBlockList } from "@dekuper/protocol/node";
import type { Clock } from "../base/clock.ts";
import type { PrivateHost } from "../cluster/driver.ts";
import type { PodOptions } from "../cluster/objects/pod.ts";
import { isHostAllowlisted } from "../cluster/private-hosts.ts";

interface HostCheckDeps {
  readonly clock: Pick<Clock, "now" | "sleep">;
  readonly sets?: PodOptions["networkSets"];
  readonly privateHosts: () => Promise<readonly PrivateHost[]>;
  /** Returns the public CIDR ranges that the gateway blocks too. */
  readonly closedSubnets?: () => readonly string[];
  /**
   * Resolves a host name, by DNS unless overridden. Returns no addresses for an unknown name, and throws if the resolver
   * fails.
   */
  readonly resolve?: (host: string) => Promise<readonly string[]>;
}

/** Requests are anonymous, so the node resolves at most this many names per `DNS_CACHE_TTL_MS`. */
const MAX_CACHED_HOSTS = 256;
const DNS_CACHE_TTL_MS = 60_000;
/** How long an offer waits for DNS results. It is below the 800 ms that a client waits for further offers. */
const HOST_CHECK_TIMEOUT_MS = 600;
const DNS_TIMEOUT_MS = 2_000;

/** Tells whether an allowlist entry is a literal host name, rather than a named set or a wildcard. */
const isLiteralHostName = (word: string): boolean => word.includes(".") && !word.includes("*");

/**
 * Predicts, before an order is placed, which hosts the task's egress gateway would block. It only resolves names, and
 * never connects. Private and nonexistent names give the same result, so that outsiders cannot enumerate the provider's
 * machines.
 */
export class HostCheck {
  private readonly deps: HostCheckDeps;
  private readonly known = new Map<string, { readonly at: number; readonly isPublic: Promise<boolean> }>();

  constructor(deps: HostCheckDeps) {
    this.deps = deps;
  }

  /**
   * Returns the hosts that the task definitely cannot reach. Returns undefined if it found none but a lookup was
   * inconclusive.
   */
  async unreachable(hosts: readonly string[], network?: readonly string[]): Promise<string[] | undefined> {
    const { clock, sets } = this.deps;
    const asked = [...new Set(hosts)].filter(
      (host) => isLiteralHostName(host) && isHostAllowlisted(host, network, sets),
    );
    const answered = new AbortController();
    const late = clock.sleep(HOST_CHECK_TIMEOUT_MS, answered.signal).then(() => undefined);
    const answers = await Promise.all(
      asked.map((host) => Promise.race([this.isOpen(host), late]).catch(() => undefined)),
    );
    answered.abort();
    const closed = asked.filter((_, at) => answers[at] === false);
    return closed.length === 0 && answers.includes(undefined) ? undefined : closed;
  }

  private async isOpen(host: string): Promise<boolean | undefined> {
    const { clock, privateHosts, resolve = resolveByDns } = this.deps;
    const named = (await privateHosts()).filter((each) => each.host === host);
    if (named.length > 0) return named.some(({ addresses }) => addresses.length > 0);
    const at = clock.now();
    for (const [name, entry] of this.known) if (at - entry.at >= DNS_CACHE_TTL_MS) this.known.delete(name);
    if (!this.known.has(host) && this.known.size < MAX_CACHED_HOSTS)
      this.known.set(host, { at, isPublic: resolve(host).then((found) => this.hasOpenAddress(found)) });
    return this.known.get(host)?.isPublic;
  }

  private hasOpenAddress(addresses: readonly string[]): boolean {
    const closed = toBlockList(this.deps.closedSubnets?.() ?? []);
    return addresses.some((address) => isPublicAddress(address) && !containsAddress(closed, address));
  }
}

/**
 * Resolves a name without search domains, as the gateway does. It avoids the system's `lookup`, with which a slow name
 * server could block the thread pool that file I/O uses.
 */
async function resolveByDns(host: string): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 2 });
  const none = (error: NodeJS.ErrnoException): string[] => {
    if (error.code === "ENOTFOUND" || error.code === "ENODATA") return [];
    throw error;
  };
  const four = await resolver.resolve4(host).catch(none);
  return four.some(isPublicAddress) ? four : [...four, ...(await resolver.resolve6(host).catch(none))];
}
