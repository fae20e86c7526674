import type { AnswerOf, NodeHealth } from "@dekuper/protocol";
import { anOffer } from "../../packages/client/test/operator.ts";

export interface SimulatedOptions {
  /** No run has a result. */
  readonly isBroken?: boolean;
  /** Returns the health that its next heartbeat reports. */
  readonly health?: () => NodeHealth;
  /** It answers a request to stop, but keeps working and billing. */
  readonly ignoresStops?: boolean;
  /** Runs that it takes at once. */
  readonly slots?: number;
  /** What it says about its queue. Without this, it keeps none. */
  readonly queue?: AnswerOf<"queue">;
  /** Its commands do not start before this resolves. */
  readonly mayStart?: Promise<void>;
}

export const standardOffer = anOffer({
  name: "simulated.farm",
  machines: [{ gpus: 0, gpuModel: "", vCpus: 16, memoryMiB: 65_536, storageMiB: 512_000, count: 1 }],
  rates: { gpuHour: 2_000_000n, vCpuHour: 50_000n },
});
