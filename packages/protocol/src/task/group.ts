/**
 * A task with roles is a group of ordinary tasks, one for each replica, whose workers share a private network. Each has a
 * *seat*, which it keeps when it changes providers. Seat 0 is the lead.
 */

import { z } from "zod";
import { count, hex32 } from "../base/codecs.ts";
import { MAX_LEASES } from "../chain/order.ts";

/** The most workers that the mesh can address, at all providers together. */
export const MAX_MESH_WORKERS = 254;
/** The most replicas of all roles together. */
export const MAX_SEATS = MAX_LEASES;
/** Maximum number of trials in a sweep, or of jobs in an array or a list. */
export const MAX_TRIALS = 10_000;
export const LEAD_SEAT = 0;
/** How long the other members wait for a lead that is lost or is being replaced, in seconds. */
export const LEAD_TIMEOUT_SECONDS = 600;

/** Leaves room for a replica's and a worker's number in a host name. */
export const ROLE_NAME_PATTERN = /^[a-z](?:[a-z0-9-]{0,22}[a-z0-9])?$/;

const seatSchema = z.object({
  /** The host name of its first worker, such as `trainer` or `rollout-0`. */
  name: z.string().regex(/^[a-z](?:[a-z0-9-]{0,30}[a-z0-9])?$/),
  role: z.string().regex(ROLE_NAME_PATTERN),
  workers: count(MAX_MESH_WORKERS).min(1),
});
export type Seat = z.output<typeof seatSchema>;

export const groupSchema = z
  .object({
    /** Random, and the same for all members. */
    id: hex32,
    /** This task's index in `seats`. */
    seat: count(MAX_SEATS - 1),
    /** All seats, whether or not they are taken. */
    seats: z.array(seatSchema).min(2).max(MAX_SEATS),
  })
  .refine(({ seat, seats }) => seat < seats.length, "expected one of the seats")
  .refine(
    ({ seats }) => workersOfSeats(seats) <= MAX_MESH_WORKERS,
    `expected at most ${MAX_MESH_WORKERS} workers`,
  );
export type TaskGroup = z.output<typeof groupSchema>;

export const workersOfSeats = (seats: readonly Pick<Seat, "workers">[]): number =>
  seats.reduce((sum, { workers }) => sum + workers, 0);

/** Returns the name by which a group's members reach one worker of a seat: `trainer`, `trainer-w1` and so on. */
export const hostnameInGroup = (seatName: string, worker: number): string =>
  worker === 0 ? seatName : `${seatName}-w${worker}`;

/** Returns the mesh ranks of a seat's workers, which follow those of the seats before it. */
export function ranksOfSeat({ seats }: Pick<TaskGroup, "seats">, seat: number): readonly number[] {
  const first = workersOfSeats(seats.slice(0, seat));
  return Array.from({ length: seats[seat]?.workers ?? 0 }, (_, worker) => first + worker);
}
