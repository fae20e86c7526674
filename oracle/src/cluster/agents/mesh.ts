import { isIPv6 } from "node:net";
import type { LeaseRef } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { WorkerMeshConfig } from "../driver.ts";
import { multiProviderJobName } from "../objects/names.ts";
import type { AgentConnection } from "./agent-link.ts";
import { AGENT_PORT } from "./direct-route.ts";
import { groupHostnamesOf } from "./group-variables.ts";

/** A pod with a running agent. `place` is its index among the lease's workers. */
export interface ConnectedPod {
  readonly place: number;
  readonly address: string;
  readonly link: Pick<AgentConnection, "ask">;
}

/** Tells each agent who the other workers are. Returns the agents' addresses with ports, by rank. */
export async function connectAgents(
  lease: LeaseRef,
  pods: readonly ConnectedPod[],
  { ranks, workers, key, token, far, group }: WorkerMeshConfig,
  signal: AbortSignal,
): Promise<ReadonlyMap<number, string>> {
  const placed = pods.flatMap(({ place, ...pod }) => {
    const rank = ranks[place];
    return rank === undefined ? [] : [{ rank, ...pod }];
  });
  const common = {
    workers,
    key: stripHexPrefix(key),
    token,
    far: Object.fromEntries(
      far.flatMap((other) => other.ranks.map((rank) => [rank, stripHexPrefix(other.key)])),
    ),
    names: Object.fromEntries(
      group ? groupHostnamesOf(group).entries() : [{ ...lease, ranks }, ...far].flatMap(hostnamesByRank),
    ),
    ...(group && { isGroup: true, ended: far.flatMap((other) => (other.hasEnded ? other.ranks : [])) }),
  };
  await Promise.all(
    placed.map(({ rank, link }) => {
      const others = placed.filter((other) => other.rank !== rank);
      const near = Object.fromEntries(others.map((other) => [other.rank, other.address]));
      return link.ask({ method: "PUT", path: "/mesh", body: { ...common, rank, near } }, signal);
    }),
  );
  return new Map(placed.map(({ rank, address }) => [rank, endpointOf(address)]));
}

/** The hostnames of a lease's pods, by rank. */
function hostnamesByRank({ ranks, ...lease }: Omit<WorkerMeshConfig["far"][number], "key">) {
  return ranks.map((rank, place) => [rank, `${multiProviderJobName(lease)}-${place}`]);
}

const endpointOf = (address: string) => `${isIPv6(address) ? `[${address}]` : address}:${AGENT_PORT}`;
const stripHexPrefix = (bytes: Hex) => bytes.slice(2);
