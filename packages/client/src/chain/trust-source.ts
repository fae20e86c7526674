/**
 * Gathers the facts that `judgeNode` needs. A supervisor lives for weeks, so the user's settings are read at every decision,
 * and each caller says how old an endorsement may be.
 */

import { DekuperError, type Network } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Clock, systemClock } from "../base/clock.ts";
import type { ProviderChoice } from "../model/provider-choice.ts";
import {
  concernAbout,
  distrustError,
  judgeNode,
  type NodeEndorsement,
  type TrustPolicy,
  type TrustVerdict,
  trustPolicyOf,
} from "../model/trust.ts";
import { EMPTY_USER_TRUST, type UserTrust } from "../model/user-trust.ts";

/** Returns what these endorsers say about `nodes`, or about all nodes. Throws if the registry cannot be read. */
export type ReadEndorsements = (
  endorsers: readonly Address[],
  nodes?: readonly Address[],
) => Promise<readonly NodeEndorsement[]>;

interface TrustSourceOptions {
  readonly network: Pick<Network, "providers" | "endorsers">;
  readonly userTrust?: (() => UserTrust) | undefined;
  readonly endorsements?: ReadEndorsements | undefined;
  readonly clock?: Pick<Clock, "now"> | undefined;
}

interface Reading {
  /** When the read began, in Unix milliseconds. */
  readonly at: number;
  readonly endorsements: Promise<readonly NodeEndorsement[] | Error>;
}

const cacheKeyOf = (node: Address, endorsers: readonly Address[]): string => [node, ...endorsers].join();

/** Every method throws if the user's settings are damaged. */
export class TrustSource {
  readonly #options: TrustSourceOptions;
  readonly #clock: Pick<Clock, "now">;
  readonly #readings = new Map<string, Reading>();

  constructor(options: TrustSourceOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
  }

  user(): UserTrust {
    return this.#options.userTrust?.() ?? EMPTY_USER_TRUST;
  }

  /** Returns the current policy, with all endorsements of its endorsers. */
  async policy(): Promise<TrustPolicy> {
    const [at, endorsers] = [this.#clock.now(), this.#endorsers()];
    const policy = this.#policyWith(await this.#read(endorsers));
    for (const [node, own] of policy.endorsements ?? []) {
      const key = cacheKeyOf(node, endorsers);
      if ((this.#readings.get(key)?.at ?? at) <= at)
        this.#readings.set(key, { at, endorsements: Promise.resolve(own) });
    }
    return policy;
  }

  /** Judges one node. The chain is read only if the answer depends on it. */
  async verdict(node: Address, choice?: ProviderChoice, maxAgeMs = 0): Promise<TrustVerdict> {
    const local = judgeNode(this.#policyWith([]), node, choice);
    if (local.isTrusted || local.reason === "blocked") return local;
    return judgeNode(this.#policyWith(await this.#endorsementsOf(node, maxAgeMs)), node, choice);
  }

  /** Throws `NODE_UNTRUSTED` or `ENDORSEMENTS_UNREADABLE` unless the node is admitted. */
  async require(node: Address, choice?: ProviderChoice, maxAgeMs = 0): Promise<void> {
    if (judgeNode(this.#policyWith([]), node, choice).isAdmitted) return;
    const verdict = await this.verdict(node, choice, maxAgeMs);
    if (!verdict.isAdmitted) throw distrustError(node, verdict);
  }

  /** Reviews a node that already runs a task. Throws `ENDORSEMENTS_UNREADABLE` if a revocation could go unnoticed. */
  async concern(
    node: Address,
    choice: ProviderChoice | undefined,
    maxAgeMs: number,
  ): Promise<TrustVerdict | undefined> {
    const local = judgeNode(this.#policyWith([]), node, choice);
    if (local.reason === "blocked") return local;
    const read = await this.#endorsementsOf(node, maxAgeMs);
    if (read instanceof Error)
      throw new DekuperError("ENDORSEMENTS_UNREADABLE", read.message, { cause: read });
    return concernAbout(this.#policyWith(read), node, choice);
  }

  #policyWith(read: readonly NodeEndorsement[] | Error): TrustPolicy {
    const { network } = this.#options;
    return read instanceof Error
      ? { ...trustPolicyOf(network, this.user(), undefined), problem: read.message }
      : trustPolicyOf(network, this.user(), read);
  }

  #endorsers(): Address[] {
    return this.#policyWith([]).endorsers.map(({ address }) => address);
  }

  async #endorsementsOf(node: Address, maxAgeMs: number): Reading["endorsements"] {
    const [now, endorsers] = [this.#clock.now(), this.#endorsers()];
    const key = cacheKeyOf(node, endorsers);
    const known = this.#readings.get(key);
    if (known !== undefined && now >= known.at && now - known.at < maxAgeMs) return known.endorsements;
    const reading = { at: now, endorsements: this.#read(endorsers, [node]) };
    this.#readings.set(key, reading);
    const endorsements = await reading.endorsements;
    if (endorsements instanceof Error && this.#readings.get(key) === reading) this.#readings.delete(key);
    return endorsements;
  }

  async #read(endorsers: readonly Address[], nodes?: readonly Address[]): Reading["endorsements"] {
    if (endorsers.length === 0) return [];
    const { endorsements } = this.#options;
    if (endorsements === undefined) return new Error("The connections were not given `market.directory`.");
    return endorsements(endorsers, nodes).catch((error: unknown) =>
      error instanceof Error ? error : new Error(String(error)),
    );
  }
}
