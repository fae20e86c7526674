/**
 * Keeps GPUs off the market while a program outside Kubernetes uses them.
 *
 * Kubernetes counts such a GPU as free, and no pod can ask for a particular one. So when a pod finds a GPU in use, the node
 * starts a placeholder pod for each unallocated GPU of that machine, and keeps those whose agents report the same. Scheduler,
 * offers and heartbeats then count these GPUs as taken, and the machine's others stay for sale. A consumer's pod only
 * prompts the check, because its image could fake the report.
 *
 * Placeholders are leases without a record. `WaitingPods` deletes those that this class does not claim, also after a crash.
 */

import { randomBytes } from "node:crypto";
import { type Envelope, type LeaseRef, MAX_RUN_SECONDS } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import type { Clock } from "../base/clock.ts";
import { errorFields, type OracleLog } from "../base/log.ts";
import type { ClusterDriver, LeaseObservation } from "../cluster/driver.ts";

export interface GpuHoldsDeps {
  readonly driver: Pick<ClusterDriver, "capacity" | "prepare" | "tearDown">;
  /** The real `nvidia-smi` needs a C library, which the agent's image lacks. The GPU test has pulled the other one. */
  readonly images: { readonly agent: string; readonly torch?: string | undefined };
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info" | "warn">;
}

export const CHECK_TIMEOUT_MS = 120_000;
/** How long reports about a machine are ignored after a check has found nothing. */
export const CHECK_COOLDOWN_MS = 120_000;

interface MachineCheck {
  readonly until: number;
  /** The task ids of the leases that reported the GPUs. Their pods must release them first. */
  readonly reporters: Set<string>;
  placeholders?: readonly LeaseRef[];
  starting?: Promise<void>;
}

export class GpuHolds {
  private readonly deps: GpuHoldsDeps;
  /** The next two maps are keyed by machine. */
  private readonly checks = new Map<string, MachineCheck>();
  private readonly ignoredUntil = new Map<string, number>();
  private holds: readonly (LeaseRef & { readonly machine: string })[] = [];
  /** Placeholders that a check has let go, until the cluster has deleted them. */
  private leaving: readonly LeaseRef[] = [];

  constructor(deps: GpuHoldsDeps) {
    this.deps = deps;
  }

  /** Schedules a check of a machine's unallocated GPUs. */
  suspect(machine: string, reporter?: LeaseRef): void {
    const now = this.deps.clock.now();
    if (now < (this.ignoredUntil.get(machine) ?? 0)) return;
    const check = this.checks.get(machine) ?? { until: now + CHECK_TIMEOUT_MS, reporters: new Set() };
    if (reporter !== undefined) check.reporters.add(reporter.taskId);
    this.checks.set(machine, check);
  }

  /** Tells whether a lease's pods must make way for the check that they have prompted. */
  isCheckingFor({ taskId }: LeaseRef): boolean {
    return [...this.checks.values()].some(({ reporters }) => reporters.has(taskId));
  }

  /** Returns the placeholders whose GPUs count as free, so that a check makes the node refuse no order. */
  probes(): LeaseRef[] {
    return [...this.undecided(), ...this.leaving];
  }

  /** Returns the machine of each GPU that is held. */
  inUse(): string[] {
    return this.holds.map(({ machine }) => machine);
  }

  claims({ taskId }: LeaseRef): boolean {
    return [...this.holds, ...this.undecided()].some((one) => one.taskId === taskId);
  }

  /** Runs one reconcile pass over the leases in the cluster. */
  look(leases: readonly LeaseObservation[], signal: AbortSignal): void {
    const { clock, log } = this.deps;
    const seen = new Map<string, LeaseObservation>(leases.map((lease) => [lease.taskId, lease]));
    for (const lease of leases)
      if (!lease.terminating && !this.claims(lease))
        for (const machine of lease.gpusInUseOn ?? []) this.suspect(machine, lease);
    this.leaving = this.leaving.filter(({ taskId }) => seen.has(taskId));
    this.holds = this.holds.filter(({ taskId, machine }) => {
      const isHeld = seen.has(taskId) && verdictOf(seen.get(taskId)) !== "unneeded";
      if (!isHeld) log.info({ machine }, "gpu-released");
      return isHeld;
    });
    for (const [machine, check] of this.checks) {
      const { placeholders, reporters, until } = check;
      // No placeholder goes before all have reported, or a late one would get its GPU instead of the one in use.
      const isDone = placeholders?.every(({ taskId }) => verdictOf(seen.get(taskId)) !== "unknown");
      if (isDone || clock.now() >= until)
        this.finish(
          machine,
          placeholders?.filter(({ taskId }) => verdictOf(seen.get(taskId)) === "in-use") ?? [],
        );
      else if (![...reporters].some((taskId) => seen.has(taskId)))
        check.starting ??= this.start(machine, check, signal).catch((error: unknown) => {
          if (!signal.aborted) log.warn({ machine, error: errorFields(error) }, "gpus-not-checked");
          this.finish(machine, []);
        });
    }
  }

  /** Deletes all placeholders, because a stopped daemon could not release them later. */
  async stop(signal: AbortSignal): Promise<void> {
    await Promise.allSettled(
      [...this.holds, ...this.probes()].map((one) => this.deps.driver.tearDown(one, signal)),
    );
  }

  private undecided(): LeaseRef[] {
    return [...this.checks.values()].flatMap(({ placeholders = [] }) => placeholders);
  }

  private async start(machine: string, check: MachineCheck, signal: AbortSignal): Promise<void> {
    const { driver, images } = this.deps;
    const { unallocatedGpusOn, hasSimulatedGpus } = await driver.capacity(signal);
    const image = hasSimulatedGpus ? images.agent : (images.torch ?? images.agent);
    const placeholders = (unallocatedGpusOn?.(machine) ?? []).flatMap(({ host, gpus, gpuModel }) =>
      Array.from({ length: gpus }, () => ({
        taskId: bytesToHex(randomBytes(32)),
        index: 0,
        host,
        envelope: placeholderEnvelope(image, gpuModel),
      })),
    );
    check.placeholders = placeholders;
    await Promise.all(placeholders.map((one) => driver.prepare(one, signal)));
  }

  private finish(machine: string, inUse: readonly LeaseRef[]): void {
    const { clock, log } = this.deps;
    const { placeholders = [] } = this.checks.get(machine) ?? {};
    this.leaving = [...this.leaving, ...placeholders.filter((one) => !inUse.includes(one))];
    this.checks.delete(machine);
    this.holds = [...this.holds, ...inUse.map((one) => ({ ...one, machine }))];
    if (inUse.length > 0) log.info({ machine, gpus: inUse.length }, "gpus-in-use");
    else this.ignoredUntil.set(machine, clock.now() + CHECK_COOLDOWN_MS);
  }
}

/** A placeholder is unneeded if its GPU is idle, or if it cannot get one. */
function verdictOf(lease: LeaseObservation | undefined): "in-use" | "unneeded" | "unknown" {
  if (lease?.gpusInUseOn !== undefined) return "in-use";
  return lease === undefined || (lease.stage === "pending" && lease.reason === undefined)
    ? "unknown"
    : "unneeded";
}

const placeholderEnvelope = (image: string, gpuModel: string): Envelope => ({
  image,
  resources: {
    gpus: 1,
    gpuModel,
    vCpus: 1,
    memoryMiB: 128,
    storageMiB: 16,
    shmMiB: 0,
    isolation: "container",
  },
  workers: 1,
  duration: MAX_RUN_SECONDS,
  inputBytes: 0,
  outputBytes: 1,
});
