/** Finds the host on whose GPU a task with `perGpu` can run. Without one, the task pays for a GPU and becomes a host itself. */

import { type Envelope, type LeaseRef, roomFor, TICKET_SILENCE_SECONDS } from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../base/lease-name.ts";
import type { LeaseObservation } from "../cluster/driver.ts";
import { machinePoolOf } from "../cluster/pools.ts";
import type { SharedGpu } from "../cluster/shared-gpu.ts";
import type { LeaseJournal, LeaseRecord } from "../storage/journal/leases.ts";
import type { SellableCapacity } from "./capacity.ts";
import { hasCapacityForAll } from "./plan/demand.ts";
import {
  endsInTime,
  gpuOfHost,
  guestRateOn,
  isOutOfJobs,
  isReserved,
  reservedBy,
  wantsSameGpu,
  wantsToShare,
} from "./plan/guests.ts";
import { type PriceList, withGpuPrices } from "./plan/prices.ts";
import type { WaitingPods } from "./waiting-pods.ts";

export interface GpuHostsDeps {
  readonly journal: Pick<LeaseJournal, "live" | "find">;
  readonly cluster: { find(lease: LeaseRef): LeaseObservation | undefined };
  readonly pods: Pick<WaitingPods, "lastAsked" | "standingOf">;
  /** Returns the Unix time at which an ordered lease ends at the latest. */
  readonly endOf: (lease: LeaseRef) => number | undefined;
  /** Returns the chain's time, in Unix seconds. */
  readonly now: () => number;
}

/** A place beside a host. It has no `guest` terms while the host is still being ordered. */
export interface GpuPlace {
  readonly host: LeaseRecord;
  readonly guest?: { readonly sharedGpu: SharedGpu; readonly ratePerHour: bigint };
}

type Room = Pick<SellableCapacity, "machines" | "free" | "owed" | "freeOn"> & { readonly rates: PriceList };

/** How long an account's jobs get GPUs of their own after a guest's pod did not start, as where the runtime ignores the GPU's id. */
const PAUSE_AFTER_FAILURE_SECONDS = 3_600;

export class GpuHosts {
  private readonly deps: GpuHostsDeps;
  /** By account, because its image may have been the cause. */
  private readonly pausedUntil = new Map<Address, number>();

  constructor(deps: GpuHostsDeps) {
    this.deps = deps;
  }

  /** Returns the place of a task. `known` is its lease if that is being prepared, which stays what it is. */
  placeFor(
    envelope: Envelope,
    consumer: Address | undefined,
    room: Room,
    known?: LeaseRecord,
  ): GpuPlace | undefined {
    const { journal, cluster, now } = this.deps;
    if (known !== undefined) {
      const host = known.sharedGpu && journal.find(known.sharedGpu.host);
      return host && this.mayStart(known)
        ? this.placeAt(host, known.sharedGpu, known.envelope, room)
        : undefined;
    }
    if (consumer === undefined || !wantsToShare(envelope)) return undefined;
    if (now() < (this.pausedUntil.get(consumer) ?? 0)) return undefined;
    const isHost = (lease: LeaseRecord): boolean =>
      lease.consumer === consumer && wantsToShare(lease.envelope) && wantsSameGpu(lease.envelope, envelope);
    const hosts = journal.live().filter(isHost);
    for (const host of hosts) {
      const seen = cluster.find(host);
      const sharedGpu = seen && gpuOfHost(seen);
      if (!this.mayStart({ sharedGpu, envelope }) || sharedGpu === undefined) continue;
      const place = this.hasRoom(sharedGpu, envelope, room) && this.placeAt(host, sharedGpu, envelope, room);
      if (place) return place;
    }
    const host = hosts.find((one) => this.isComing(one));
    return host && { host };
  }

  /** Tells whether a guest may start a job now: its host has work of its own, keeps the GPU, and is paid for long enough. */
  mayStart({ sharedGpu, envelope }: Pick<LeaseRecord, "sharedGpu" | "envelope">): boolean {
    const { journal, cluster, endOf, now } = this.deps;
    if (sharedGpu === undefined) return true;
    const host = journal.find(sharedGpu.host);
    if (host === undefined || !host.steps.has("hired") || isOutOfJobs(host)) return false;
    return isReserved(sharedGpu, cluster.find(host)) && endsInTime(envelope, endOf(host) ?? 0, now());
  }

  /** Tells whether a guest that has not been ordered yet must give its place up. */
  hasLostPlace(guest: LeaseRecord): boolean {
    if (guest.sharedGpu === undefined) return false;
    const standing = this.deps.pods.standingOf(guest);
    const hasFailed = standing.kind === "refused" && standing.refused.reason === "pod-refused";
    if (hasFailed) this.noteFailure(guest);
    return hasFailed || !this.mayStart(guest);
  }

  noteFailure({ consumer }: LeaseRecord): void {
    const now = this.deps.now();
    for (const [account, until] of this.pausedUntil) if (until <= now) this.pausedUntil.delete(account);
    this.pausedUntil.set(consumer, now + PAUSE_AFTER_FAILURE_SECONDS);
  }

  /** Returns the leases that have, or are about to get, a pod on a host's GPU. */
  guestsOf(host: LeaseRef): LeaseRecord[] {
    const isGuest = ({ sharedGpu, steps }: LeaseRecord): boolean =>
      sharedGpu !== undefined && leaseName(sharedGpu.host) === leaseName(host) && !steps.has("torn_down");
    return this.deps.journal.live().filter(isGuest);
  }

  private placeAt(
    host: LeaseRecord,
    sharedGpu: SharedGpu | undefined,
    envelope: Envelope,
    room: Room,
  ): GpuPlace | undefined {
    const { machines, rates } = room;
    const [ratePerHour] = withGpuPrices(machines, rates)
      .filter((machine) => host.pools?.includes(machinePoolOf(machine)) ?? true)
      .filter((machine) => roomFor(envelope.resources, machine) > 0)
      .map((machine) => guestRateOn(machine, rates, host.envelope, envelope))
      .sort((one, other) => Number(other - one));
    return sharedGpu && ratePerHour ? { host, guest: { sharedGpu, ratePerHour } } : undefined;
  }

  private hasRoom(sharedGpu: SharedGpu, envelope: Envelope, { free, owed, freeOn }: Room): boolean {
    const { journal, cluster } = this.deps;
    // A guest whose last job has ended only waits for its pod to be deleted.
    const guests = this.guestsOf(sharedGpu.host).filter(
      ({ result, left, keepsUntil }) => (result ?? left) === undefined || keepsUntil !== undefined,
    );
    if (guests.length + 1 >= (envelope.perGpu ?? 1)) return false;
    // What is free includes the pods that wait for their orders.
    const isUncounted = (lease: LeaseRecord): boolean =>
      lease.sharedGpu?.machine === sharedGpu.machine && !(lease.steps.has("hired") && cluster.find(lease));
    const own = reservedBy({ sharedGpu }, envelope);
    const others = journal
      .live()
      .filter(isUncounted)
      .map((lease) => lease.envelope);
    return (
      hasCapacityForAll(freeOn?.(sharedGpu.machine) ?? [], [...others, own]) &&
      hasCapacityForAll(free, [...owed, own])
    );
  }

  /** Tells whether a host is about to be ordered, or to name its GPU. Jobs that were submitted together wait for it. */
  private isComing(host: LeaseRecord): boolean {
    const { pods, cluster, now } = this.deps;
    if (!host.steps.has("hired"))
      return (
        now() <= pods.lastAsked(host) + TICKET_SILENCE_SECONDS && pods.standingOf(host).kind !== "refused"
      );
    const [worker] = cluster.find(host)?.workers ?? [];
    return host.startedAt === undefined && !isOutOfJobs(host) && (worker?.state ?? "pending") === "pending";
  }
}
