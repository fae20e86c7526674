import { isIPv6 } from "node:net";
import type { LeaseRef } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Mesh } from "../driver.ts";
import { siteJobOf } from "../objects/names.ts";
import type { AgentLink } from "./agent-link.ts";
import { AGENT_PORT } from "./direct-way.ts";

/** A pod with a running agent. `place` is its index among the lease's workers. */
export interface Reached {
  readonly place: number;
  readonly address: string;
  readonly link: Pick<AgentLink, "ask">;
}

/** Tells each agent who the other workers are. Returns the agents' addresses with ports, by rank. */
export async function connectAgents(
  lease: LeaseRef,
  pods: readonly Reached[],
  { ranks, workers, key, token, far }: Mesh,
  signal: AbortSignal,
): Promise<ReadonlyMap<number, string>> {
  const placed = pods.flatMap(({ place, ...pod }) => {
    const rank = ranks[place];
    return rank === undefined ? [] : [{ rank, ...pod }];
  });
  const common = {
    workers,
    key: hexOf(key),
    token,
    far: Object.fromEntries(far.flatMap((other) => other.ranks.map((rank) => [rank, hexOf(other.key)]))),
    names: Object.fromEntries([{ ...lease, ranks }, ...far].flatMap(hostsOf)),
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
function hostsOf({ ranks, ...lease }: Omit<Mesh["far"][number], "key">) {
  return ranks.map((rank, place) => [rank, `${siteJobOf(lease)}-${place}`]);
}

const endpointOf = (address: string) => `${isIPv6(address) ? `[${address}]` : address}:${AGENT_PORT}`;
const hexOf = (bytes: Hex) => bytes.slice(2);
