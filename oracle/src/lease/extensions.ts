import {
  type AnswerOf,
  type Deployment,
  extensionTypedData,
  formatSeconds,
  HAND_OVER_SECONDS,
  lacksFeatures,
  MAX_RUN_SECONDS,
  QUOTE_SECONDS,
  type Rates,
  type Refusal,
  rateOf,
  signedExtension,
} from "@dekuper/protocol";
import type { Address, LocalAccount } from "viem";
import type { ChainReader } from "../chain/reader.ts";
import type { Health } from "../service/health.ts";
import type { LeaseContext } from "./actions.ts";

export interface ExtensionsDeps {
  readonly deployment: Deployment;
  readonly account: Pick<LocalAccount, "signTypedData">;
  readonly reader: Pick<ChainReader, "now">;
  readonly health: Pick<Health, "problem">;
  readonly settings: { readonly rates: Rates; readonly consumers?: readonly Address[] | undefined };
}

/** Signs later ends of running leases. It records nothing: the chain tells whether the consumer has used a signature. */
export class Extensions {
  private readonly deps: ExtensionsDeps;

  constructor(deps: ExtensionsDeps) {
    this.deps = deps;
  }

  /** `endsAt` is Unix time. Throws `VERSION_UNSUPPORTED` if the agents in the pods cannot move a time limit. */
  async sign(lease: LeaseContext, endsAt: number): Promise<AnswerOf<"extend">> {
    const { deployment, account, reader } = this.deps;
    const refused = this.objectionTo(lease, endsAt);
    if (refused !== undefined) return { refused };
    if (lease.seen?.features?.includes("extend") !== true)
      throw lacksFeatures("pod agent", ["extend"], "After the run's end, `dekuper run --resume` goes on.");
    const { taskId, index } = lease.record;
    const terms = { taskId, index, endsAt, expiry: reader.now() + QUOTE_SECONDS };
    return {
      extension: signedExtension(terms, await account.signTypedData(extensionTypedData(deployment, terms))),
    };
  }

  private objectionTo({ record, terms, seen }: LeaseContext, endsAt: number): Refusal | undefined {
    const { health, settings, reader } = this.deps;
    const { envelope, consumer, stopCause, run, result, left } = record;
    if ((stopCause ?? run ?? result ?? left) !== undefined || seen?.stage === "ended")
      return { reason: "not-running" };
    if (health.problem !== undefined) return { reason: health.problem };
    if (terms === undefined || seen?.features === undefined) return { reason: "not-ready" };
    if (settings.consumers?.includes(consumer) === false) return { reason: "not-served" };
    if (rateOf(settings.rates, envelope.resources, envelope.workers) > terms.ratePerHour)
      return { reason: "price-risen" };
    const seconds = endsAt - HAND_OVER_SECONDS - reader.now();
    if (seconds <= MAX_RUN_SECONDS) return undefined;
    return { reason: "too-long", needs: formatSeconds(seconds), has: formatSeconds(MAX_RUN_SECONDS) };
  }
}
