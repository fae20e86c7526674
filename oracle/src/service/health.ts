import { isDekuperError } from "@dekuper/protocol";
import type { Clock } from "../chain/clock.ts";

/** Time after which a full disk is tried again, in milliseconds. */
const DISK_RETRY_MS = 10_000;

/** Why a node could not pay for its transactions. */
export type GasProblem = "no-gas" | "gas-too-dear";

/** The health of the node. The leases' loop updates it, and every part can read it. */
export class Health {
  private readonly clock: Pick<Clock, "now">;
  private diskFullUntil = 0;
  isStopping = false;
  /** The owner has retired the node: it cannot be hired any more. */
  isRetired = false;
  isChainReadable = false;
  isClusterReachable = false;
  /** False once another daemon was seen under this key: this one signs nothing any more. */
  maySign = true;
  gasProblem: GasProblem | undefined;

  constructor(clock: Pick<Clock, "now">) {
    this.clock = clock;
  }

  get isDiskFull(): boolean {
    return this.clock.now() < this.diskFullUntil;
  }

  /** Why the node takes no order now: a reason that `refusalWords` knows. Undefined: it does. */
  get problem(): string | undefined {
    if (this.isStopping) return "stopping";
    if (!this.maySign) return "another-daemon";
    if (this.isRetired) return "retired";
    if (!this.isChainReadable) return "chain-unreadable";
    if (!this.isClusterReachable) return "cluster-unreachable";
    return this.isDiskFull ? "disk-full" : this.gasProblem;
  }

  /** Records the failure of a step. */
  note(error: unknown): void {
    if (isDekuperError(error, "DISK_FULL")) this.diskFullUntil = this.clock.now() + DISK_RETRY_MS;
  }
}
