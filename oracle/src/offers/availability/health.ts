import type { NodeHealth } from "@dekuper/protocol";
import { isDekuperError, type LeaseRef, refusalWords } from "@dekuper/protocol";
import type { Clock } from "../../base/clock.ts";
import { leaseName } from "../../base/lease-name.ts";
import type { Drain } from "./drain.ts";
import { type MachineThrottling, throttlingWarningOf } from "./throttling.ts";

/** How long the disk counts as full after a `DISK_FULL` error. */
const DISK_FULL_RETRY_DELAY_MS = 10_000;

/**
 * The suggested fix for each reason why a node may not be taking orders, most important first. `refusalWords` uses the
 * same keys.
 */
export const SUGGESTED_FIXES = {
  stopping: "Start the daemon again.",
  "another-daemon": "Stop the other daemon and restart this one. If it is not yours, retire the node.",
  retired: "Start a new node with a new key.",
  "chain-unreadable": "Check the RPC, or name another one in rpcUrls.",
  "cluster-unauthorized": "Its token has expired or was revoked. Put a new one into the kubeconfig.",
  "cluster-unreachable": "Check the Kubernetes API server, and the account's rights.",
  "disk-full": "Free some space on the disk of the state folder, or enlarge it.",
  "no-gas": "Send the node some of the chain's coin.",
  "gas-too-dear": "Raise gas.maxFeePerGas, or wait until gas is cheaper.",
  draining: "`dekuper node resume` puts the node back on sale.",
  "test-failed": "`dekuper node doctor` shows more.",
  untested: "This takes a minute, and a machine for sale with room for three small pods.",
  "not-registered": "It registers by itself, after the test of its cluster.",
  "not-endorsed": "A new node is endorsed within seconds. A removed one needs a new invitation.",
} as const;
export type NotSellingReason = keyof typeof SUGGESTED_FIXES;

/** Why a node could not pay for its transactions. */
export type GasProblem = "no-gas" | "gas-too-dear";

/** A reason why the node is not taking orders, as shown to the provider. */
export interface HealthProblem {
  readonly reason: NotSellingReason;
  /** A description of the problem, phrased to be embedded in a sentence. */
  readonly words: string;
  readonly hint: string;
}

/** An issue that the provider should know about, but that does not stop the node from taking orders. */
export type HealthWarning = Omit<HealthProblem, "reason">;

/**
 * The node's shared health state. Each component updates its own fields, and together they decide whether the node takes
 * orders.
 */
export class Health {
  private readonly clock: Pick<Clock, "now">;
  private diskFullUntil = 0;
  /** The same for single leases that have outgrown their reservations, by name. */
  private readonly leaseDiskFullUntil = new Map<string, number>();
  isStopping = false;
  isRegistered = false;
  /** True once the owner has retired the node, after which nobody can order from it. */
  isRetired = false;
  /** Tells whether the node is in a lab whose founder does not endorse it. */
  lacksEndorsement: () => boolean = () => false;
  isChainReadable = false;
  isClusterReachable = false;
  isTokenRefused = false;
  /** True if the disk has no space for another order's data. */
  isDiskLow = false;
  /** Whether this daemon may sign anything. It becomes false once a second daemon with the same key is detected. */
  maySign = true;
  gasProblem: GasProblem | undefined;
  testProblem: "untested" | "test-failed" | undefined;
  /** Why the settings in effect differ from the configuration file. */
  configWarnings: readonly HealthWarning[] = [];
  gpuTestWarnings: readonly HealthWarning[] = [];
  throttlingInTests: readonly MachineThrottling[] = [];
  throttlingInLeases: () => readonly MachineThrottling[] = () => [];
  /** True if the GPUs of any machine have failed their test. */
  hasFailedGpus = false;
  /** False if no machine is for sale, for example because none is ready. */
  hasMachines = true;
  drain: Drain | undefined;
  /** More specific advice that overrides the defaults in `SUGGESTED_FIXES`. */
  readonly hints: Partial<Record<NotSellingReason, string>> = {};

  constructor(clock: Pick<Clock, "now">) {
    this.clock = clock;
  }

  /** One finding for each machine and cause. A running lease's is newer than that of the last test. */
  get throttling(): MachineThrottling[] {
    const all = [...this.throttlingInTests, ...this.throttlingInLeases()];
    return [...new Map(all.map((found) => [`${found.machine} ${found.cause}`, found])).values()];
  }

  get gpuWarnings(): readonly HealthWarning[] {
    return [...this.gpuTestWarnings, ...this.throttling.map(throttlingWarningOf)];
  }

  get isDiskFull(): boolean {
    return this.clock.now() < this.diskFullUntil;
  }

  isDiskFullFor(lease: LeaseRef): boolean {
    return this.isDiskFull || this.clock.now() < (this.leaseDiskFullUntil.get(leaseName(lease)) ?? 0);
  }

  /** The most important reason why the node is not taking orders, or undefined if it is taking them. */
  get problem(): NotSellingReason | undefined {
    return this.problems[0]?.reason;
  }

  get problems(): readonly HealthProblem[] {
    const reasons: readonly (NotSellingReason | false | undefined)[] = [
      this.isStopping && "stopping",
      !this.maySign && "another-daemon",
      this.isRetired && "retired",
      !this.isChainReadable && "chain-unreadable",
      !this.isClusterReachable && (this.isTokenRefused ? "cluster-unauthorized" : "cluster-unreachable"),
      (this.isDiskFull || this.isDiskLow) && "disk-full",
      this.gasProblem,
      this.drain && "draining",
      this.testProblem,
      this.isRegistered ? this.lacksEndorsement() && "not-endorsed" : "not-registered",
    ];
    return reasons.flatMap((reason) =>
      reason
        ? { reason, words: refusalWords({ reason }), hint: this.hints[reason] ?? SUGGESTED_FIXES[reason] }
        : [],
    );
  }

  /** The state that heartbeats publish. A drain hides faults, because they are expected during maintenance. */
  get summary(): NodeHealth {
    if (this.drain !== undefined || this.isRetired || this.isStopping) return "draining";
    return this.problem !== undefined || this.hasFailedGpus || !this.hasMachines ? "degraded" : "healthy";
  }

  /** Marks the disk as full for a while if `error` is `DISK_FULL`. If the error names a lease, the others are unaffected. */
  note(error: unknown): void {
    if (!isDekuperError(error, "DISK_FULL")) return;
    const now = this.clock.now();
    for (const [name, until] of this.leaseDiskFullUntil)
      if (until <= now) this.leaseDiskFullUntil.delete(name);
    const { lease } = error.details;
    if (typeof lease === "string") this.leaseDiskFullUntil.set(lease, now + DISK_FULL_RETRY_DELAY_MS);
    else this.diskFullUntil = now + DISK_FULL_RETRY_DELAY_MS;
  }
}
