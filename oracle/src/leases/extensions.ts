import {
  type AnswerOf,
  type Deployment,
  extensionTypedData,
  formatSeconds,
  handOverSeconds,
  MAX_RUN_SECONDS,
  QUOTE_SECONDS,
  type Refusal,
  signedExtension,
} from "@dekuper/protocol";
import type { LocalAccount } from "viem";
import type { ChainReader } from "../chain/reader.ts";
import type { OracleConfig } from "../config/schema.ts";
import type { Accounts } from "../offers/accounts.ts";
import type { GasWatch } from "../offers/availability/gas-watch.ts";
import type { Health, NotSellingReason } from "../offers/availability/health.ts";
import type { Capacity } from "../offers/capacity.ts";
import { type ControllerSlots, getsControllerSlot } from "../offers/plan/controller-slots.ts";
import { placementOptionsFor } from "../offers/plan/prices.ts";
import type { QueueService } from "../offers/queue/queue-service.ts";
import type { LeaseContext } from "./actions.ts";

export interface ExtensionSignerDeps {
  readonly deployment: Deployment;
  readonly account: Pick<LocalAccount, "signTypedData">;
  readonly reader: Pick<ChainReader, "now">;
  readonly health: Pick<Health, "problems">;
  readonly gas: Pick<GasWatch, "refusalOf">;
  readonly accounts: Pick<Accounts, "refusalOf">;
  readonly capacity: Pick<Capacity, "read">;
  readonly runQueue: Pick<QueueService, "mayExtend">;
  readonly controllerSlots?: ControllerSlots | undefined;
  readonly signal: AbortSignal;
  readonly settings: () => Pick<OracleConfig, "rates" | "consumers" | "maxDuration">;
}

/** Health problems that affect only new pods and their data, and so do not prevent extending a running lease. */
const NEW_ORDER_ONLY_PROBLEMS: ReadonlySet<NotSellingReason> = new Set([
  "untested",
  "test-failed",
  "disk-full",
]);

/** Signs extensions of running leases. Nothing is recorded, because the chain shows whether the consumer has used a signature. */
export class ExtensionSigner {
  private readonly deps: ExtensionSignerDeps;

  constructor(deps: ExtensionSignerDeps) {
    this.deps = deps;
  }

  /** Signs or refuses an extension until the Unix time `endsAt`. */
  async sign(lease: LeaseContext, endsAt: number): Promise<AnswerOf<"extend">> {
    const { deployment, account, reader } = this.deps;
    const refused = await this.objectionTo(lease, endsAt);
    if (refused !== undefined) return { refused };
    const { taskId, index } = lease.record;
    const terms = { taskId, index, endsAt, expiry: reader.now() + QUOTE_SECONDS };
    return {
      extension: signedExtension(terms, await account.signTypedData(extensionTypedData(deployment, terms))),
    };
  }

  /** Returns how much time the owner's `maxDuration` still lets extensions add, if it is set. */
  extendableSeconds({ record, terms }: Pick<LeaseContext, "record" | "terms">): number | undefined {
    const { maxDuration } = this.deps.settings();
    if (maxDuration === undefined || terms === undefined) return undefined;
    return Math.max(0, terms.startedAt + maxDuration + handOverSeconds(record.envelope) - terms.endsAt);
  }

  private async objectionTo(
    { record, terms, seen }: LeaseContext,
    endsAt: number,
  ): Promise<Refusal | undefined> {
    const { health, gas, capacity, reader, signal } = this.deps;
    const { rates, consumers, maxDuration } = this.deps.settings();
    const { envelope, pools, consumer, stopCause, run, result, left } = record;
    const hasEnded = (stopCause ?? run ?? result ?? left) !== undefined || seen?.stage === "ended";
    if (hasEnded && record.keepsUntil === undefined) return { reason: "not-running" };
    const problem = health.problems.find(({ reason }) => !NEW_ORDER_ONLY_PROBLEMS.has(reason));
    if (problem !== undefined) return { reason: problem.reason };
    if (terms === undefined || seen === undefined) return { reason: "not-ready" };
    const unserved = await this.deps.accounts.refusalOf(consumer, consumers);
    if (unserved !== undefined) return unserved;
    const hasControllerSlot = getsControllerSlot(envelope, this.deps.controllerSlots);
    const [choice] = placementOptionsFor(
      envelope.resources,
      { ...(await capacity.read(signal)), rates, hasControllerSlot },
      pools,
    );
    if (choice === undefined) return { reason: "not-for-sale" };
    // A guest ends with its host, whose price is the one that counts.
    if (!record.sharedGpu && choice.rate * BigInt(envelope.workers) > terms.ratePerHour)
      return { reason: "price-risen" };
    if (!(await this.deps.runQueue.mayExtend(record, terms.endsAt, endsAt))) return { reason: "reserved" };
    const end = endsAt - handOverSeconds(record.envelope);
    return (
      refuseIfTooLong(end - reader.now(), MAX_RUN_SECONDS) ??
      refuseIfTooLong(end - terms.startedAt, maxDuration) ??
      gas.refusalOf(endsAt - terms.endsAt)
    );
  }
}

function refuseIfTooLong(seconds: number, most = seconds): Refusal | undefined {
  return seconds > most
    ? { reason: "too-long", needs: formatSeconds(seconds), has: formatSeconds(most) }
    : undefined;
}
