/** A lab's board: who has the GPUs of each workstation, and who waits. Each workstation answers for itself. */

import {
  formatSeconds,
  type Heartbeat,
  isDekuperError,
  type QueuedRun,
  type RunningLease,
} from "@dekuper/protocol";
import { type Address, getAddress } from "viem";
import { pause } from "../base/clock.ts";
import type { MemberNames } from "../chain/lab-names.ts";
import type { PeerConnections } from "./connections.ts";
import { type NodeQueue, readQueue } from "./read-queue.ts";

/** A node that is dialled sends its latest heartbeats at once. */
const LISTEN_MS = 4_000;
const POLL_MS = 50;

/** Why a workstation's runs are not listed. */
export type BoardGap = "unreachable" | "not-allowed" | "no-queue" | "other-protocol";

export interface Board {
  readonly workstations: readonly {
    readonly node: Address;
    readonly gap?: BoardGap;
    /** The leases that have GPUs, by their end. `name` is the member's. */
    readonly leases: readonly (RunningLease & { readonly name: string | undefined })[];
  }[];
  /** Each waiting run once, with its best position and its earliest start at any of its `nodes`. */
  readonly queue: readonly (QueuedRun & {
    readonly name: string | undefined;
    readonly nodes: readonly Address[];
  })[];
}

export type NodeQueues = ReadonlyMap<Address, NodeQueue | BoardGap>;

export async function readQueues(
  links: Pick<PeerConnections, "ask">,
  nodes: readonly Address[],
  signal?: AbortSignal,
): Promise<NodeQueues> {
  const read = async (node: Address): Promise<[Address, NodeQueue | BoardGap]> => {
    try {
      return [node, (await readQueue(links, node, signal)) ?? "no-queue"];
    } catch (error) {
      signal?.throwIfAborted();
      if (isDekuperError(error, "VERSION_UNSUPPORTED")) return [node, "other-protocol"];
      return [node, isDekuperError(error, "NOT_ALLOWED") ? "not-allowed" : "unreachable"];
    }
  };
  return new Map(await Promise.all(nodes.map(read)));
}

export function boardOf(queues: NodeQueues, names: MemberNames | undefined): Board {
  const named = <Row extends { readonly member: Address }>(row: Row) => ({
    ...row,
    name: names?.get(getAddress(row.member)),
  });
  const workstations = [...queues].map(([node, queue]) => {
    if (typeof queue === "string") return { node, gap: queue, leases: [] };
    const leases = queue.leases.filter(({ gpus }) => gpus > 0).map(named);
    return { node, leases: leases.sort((one, other) => byTime(one.endsAt, other.endsAt)) };
  });
  const tickets = [...queues].flatMap(([node, queue]) =>
    typeof queue === "string" ? [] : queue.tickets.map((ticket) => ({ node, ticket })),
  );
  const queue = [...Map.groupBy(tickets, ({ ticket }) => `${ticket.member} ${ticket.id}`).values()].map(
    (same) => {
      const all = same.map(({ ticket }) => ticket);
      return {
        ...named(all[0] as QueuedRun),
        since: Math.min(...all.map(({ since }) => since)),
        position: Math.min(...all.map(({ position }) => position)),
        startsAt: all.map(({ startsAt }) => startsAt).sort(byTime)[0],
        isStarting: all.some(({ isStarting }) => isStarting),
        isSilent: all.every(({ isSilent }) => isSilent),
        nodes: same.map(({ node }) => node),
      };
    },
  );
  return {
    workstations,
    queue: queue.sort((one, other) => one.position - other.position || one.since - other.since),
  };
}

/** A shell or notebook is shown as idle after this many seconds. */
const IDLE_SECONDS = 300;

/** Returns the load of each of a lease's GPUs, or for how long it has been idle. `now` is Unix time. */
export function describeLoad({ use, idleSince }: RunningLease, now: number): string | undefined {
  const seconds = now - (idleSince ?? now);
  if (seconds >= IDLE_SECONDS) return `idle ${formatSeconds(60 * Math.floor(seconds / 60))}`;
  return use?.map(({ loadPercent }) => `${loadPercent}%`).join(" ");
}

/** Unknown times come last. */
const byTime = (one = Number.MAX_SAFE_INTEGER, other = Number.MAX_SAFE_INTEGER): number => one - other;

/** Listens to the market's heartbeats until each of the nodes is heard or unreachable, for a few seconds at most. */
export async function readHeartbeats(
  links: Pick<PeerConnections, "presence" | "isSilent">,
  nodes: readonly Address[],
  signal?: AbortSignal,
): Promise<ReadonlyMap<Address, Heartbeat>> {
  // Counted, not timed, because a process that is loading libp2p on a busy machine hears nothing.
  for (let polls = LISTEN_MS / POLL_MS; ; polls--) {
    const presence = links.presence();
    if (polls === 0 || nodes.every((node) => presence.has(node) || links.isSilent(node)))
      return new Map([...presence].map(([node, { heartbeat }]) => [node, heartbeat]));
    await pause(POLL_MS, signal);
  }
}
