import { lookup } from "node:dns/promises";
import { errorFields } from "../base/log.ts";
import { DialPolicy } from "../peers/guard/policy.ts";
import { hostOfMultiaddr } from "../peers/reach/addresses.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";

const REFRESH_INTERVAL_MS = 60_000;
const CLUSTER_TIMEOUT_MS = 15_000;

/** Creates the policy for dialling peers, and keeps it informed of the cluster's and the announced addresses. */
export async function openDialPolicy(
  { config, network, clock, log, life }: DaemonContext,
  { directory, roster }: ChainServices,
  { driver }: ClusterServices,
): Promise<DialPolicy> {
  const policy = new DialPolicy({
    isLocalNetwork: network.local,
    privatePeers: config.privatePeers,
    listedNodes: () => network.providers?.flatMap((node) => directory.find(node) ?? []) ?? [],
    endorsedNodes: () => roster?.latest.nodes.flatMap((node) => directory.find(node) ?? []) ?? [],
  });
  if (network.local) return policy;
  // After a failure, the source's previous addresses stay closed.
  const update = (source: string, addresses: Promise<readonly string[]>): Promise<void> =>
    addresses.then(
      (found) => policy.setOwnAddresses(source, found),
      (error: unknown) => log.warn({ source, error: errorFields(error) }, "own-addresses-not-read"),
    );
  const refresh = (): Promise<unknown> =>
    Promise.all([
      update(
        "the cluster",
        driver.addresses(AbortSignal.any([life.signal, AbortSignal.timeout(CLUSTER_TIMEOUT_MS)])),
      ),
      ...Array.from(new Set(config.announce.map(hostOfMultiaddr)), (host) => update(host, addressesOf(host))),
    ]);
  const keepRefreshing = async (): Promise<void> => {
    while (!life.signal.aborted) {
      await clock.sleep(REFRESH_INTERVAL_MS, life.signal);
      if (!life.signal.aborted) await refresh();
    }
  };
  await refresh();
  life.run(keepRefreshing());
  return policy;
}

const addressesOf = async (host: string): Promise<string[]> =>
  (await lookup(host, { all: true })).map(({ address }) => address);
