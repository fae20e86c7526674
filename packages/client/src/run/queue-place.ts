/** Keeps a run's place in the queues among the details of its failed search, so that controllers report it too. */

import { type Address, type Hex, isAddress, keccak256, stringToBytes } from "viem";
import { leaveQueues, type QueuePlace } from "../lease/order/queue-ticket.ts";
import type { StoredError } from "../model/stored-error.ts";
import type { PeerConnections } from "../transport/connections.ts";
import type { RunRecord } from "./record.ts";

/** An expected start that moves by less than this is not recorded again. */
const START_TOLERANCE_SECONDS = 60;

/** `key` is that of the step in `retries`. The next supervisor derives the same id, and so keeps the place. */
export const ticketIdOf = ({ id }: Pick<RunRecord, "id">, key: string): Hex =>
  key === "hire" ? id : keccak256(stringToBytes(`${id} ${key}`));

/** `nodes` are all that hold the ticket. */
export function withPlace(error: StoredError, nodes: readonly Address[], place?: QueuePlace): StoredError {
  if (nodes.length === 0) return error;
  const { position: _, queueNode: __, queueProvider: ___, startsAt: ____, ...others } = error.details;
  const details = place && {
    position: place.position,
    queueNode: place.node,
    queueProvider: place.provider,
    ...(place.expectedStartAt !== undefined && { startsAt: place.expectedStartAt }),
  };
  return { ...error, details: { ...others, queues: nodes.join(" "), ...details } };
}

/** Returns the nodes that hold the ticket of a failed search. */
export const holdersIn = (error: StoredError | undefined): Address[] =>
  `${error?.details.queues ?? ""}`.split(" ").filter((node) => isAddress(node));

export function placeIn({ details }: StoredError): QueuePlace | undefined {
  const { position, queueNode: node, queueProvider, startsAt } = details;
  if (typeof position !== "number" || typeof node !== "string" || !isAddress(node)) return undefined;
  const provider = `${queueProvider}`.replace(/\p{C}/gu, " ");
  return { position, node, provider, ...(typeof startsAt === "number" && { expectedStartAt: startsAt }) };
}

export function hasPlaceChanged(error: StoredError, place: QueuePlace | undefined): boolean {
  const before = placeIn(error);
  return (
    before?.position !== place?.position ||
    before?.node !== place?.node ||
    Math.abs((before?.expectedStartAt ?? 0) - (place?.expectedStartAt ?? 0)) > START_TOLERANCE_SECONDS
  );
}

/** Returns where a run waits, as its supervisor last heard. */
export function queuePlaceOf({ retries, phase, isPreparing, pending }: RunRecord): QueuePlace | undefined {
  if (!["waiting", "replacing", "moving"].includes(phase) || isPreparing || pending) return undefined;
  return Object.values(retries).flatMap(({ error, againAt }) => (againAt && placeIn(error)) || [])[0];
}

/** Gives back the tickets of a run that may have no supervisor. Never throws. */
export async function leaveRecordedQueues(links: PeerConnections, record: RunRecord): Promise<void> {
  const leaving = Object.entries(record.retries).map(([key, { error }]) =>
    leaveQueues(links, ticketIdOf(record, key), holdersIn(error)),
  );
  await Promise.all(leaving);
}
