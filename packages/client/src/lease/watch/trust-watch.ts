/**
 * Reports a run's provider that is no longer admitted, or whose endorsement was revoked. The run continues, because stopping
 * it could not recall anything, and might cost days of work over an endorsement that has merely expired.
 */

import { DekuperError } from "@dekuper/protocol";
import type { LostTrust } from "../../model/conditions.ts";
import { type KnownRun, leaseKey, type NodeLeaseRef, trustChoiceOf } from "../../model/run.ts";
import { describeVerdict, type TrustVerdict } from "../../model/trust.ts";
import { credentialsOf, hasBucketAccess } from "../../task/env/credentials.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import type { RunWatchOptions } from "./watch-options.ts";

/** How often a watch reads the endorsements. It sees a block at its next poll. */
const ENDORSEMENT_MAX_AGE_MS = 60_000;

/** Returns the error and the data for the condition of a node that has lost the user's trust. */
export function lostTrustOf(
  { taskId, spec, secrets: names }: Pick<KnownRun, "taskId" | "spec" | "secrets">,
  node: NodeLeaseRef["node"],
  verdict: TrustVerdict,
): { readonly error: DekuperError; readonly trust: LostTrust } {
  const { revokedBy } = verdict;
  const secrets = spec ? credentialsOf({ spec, secrets: names }) : [];
  const id = taskId.slice(0, 10);
  const message = [
    revokedBy
      ? `${revokedBy.name ?? revokedBy.address} has revoked its endorsement of ${node}.`
      : `${node} is ${describeVerdict(verdict)}.`,
    secrets.length > 0 && `Rotate ${new Intl.ListFormat("en").format(secrets)}, which it could read.`,
    spec === undefined && "Rotate any secrets that the run has.",
    spec &&
      hasBucketAccess({ spec }) &&
      "Its presigned URLs work until they expire, or until you rotate the bucket's key.",
  ];
  const state = verdict.isAdmitted
    ? `It can still get data, until you run \`dekuper trust block ${node}\`.`
    : "It gets nothing new, but is still paid.";
  // A move would carry the old values of the secrets.
  const remedy =
    secrets.length > 0
      ? `End the run with \`dekuper stop ${id}\`, and start it again with the new secrets. Resuming from the files that this node held needs \`--trust-saved\`.`
      : `Leave it with \`dekuper move ${id}\` or \`dekuper stop ${id}\`.`;
  return {
    trust: { node, reason: verdict.reason, endorser: (revokedBy ?? verdict.endorser)?.address, secrets },
    error: new DekuperError("NODE_UNTRUSTED", message.filter(Boolean).join(" "), {
      hint: `${state} ${remedy}`,
    }),
  };
}

/** Keeps the `trust` condition of one lease current. */
export class TrustWatch {
  readonly #options: Pick<RunWatchOptions, "links" | "market" | "duties">;
  readonly #lease: NodeLeaseRef;
  readonly #signal: AbortSignal;
  #state: "idle" | "checking" | "ended" = "idle";
  #reported: string | undefined;

  constructor(
    options: Pick<RunWatchOptions, "links" | "market" | "duties">,
    lease: NodeLeaseRef,
    signal: AbortSignal,
  ) {
    this.#options = options;
    this.#lease = lease;
    this.#signal = signal;
  }

  /** Checks in the background, so that a slow RPC does not delay the polls of the node. */
  poll(run: KnownRun): void {
    if (this.#state !== "idle") return;
    this.#state = "checking";
    const duty = { type: "trust-check", lease: leaseKey(this.#lease) } as const;
    void this.#options.duties
      .attempt(duty, () => this.#check(run), this.#signal)
      .then(() => {
        if (this.#state === "checking") this.#state = "idle";
      });
  }

  end(): void {
    this.#state = "ended";
  }

  async #check(run: KnownRun): Promise<void> {
    const { duties } = this.#options;
    const { node } = this.#lease;
    const concern = await trustOf(this.#options).concern(node, trustChoiceOf(run), ENDORSEMENT_MAX_AGE_MS);
    if (this.#state === "ended" || this.#signal.aborted) return;
    const duty = { type: "trust", lease: leaseKey(this.#lease) } as const;
    if (concern === undefined) return duties.succeeded(duty);
    const { error, trust } = lostTrustOf(run, node, concern);
    // A condition is announced once for each error code, but a revocation after an expiry is news.
    if (error.message !== (this.#reported ?? error.message)) duties.withdraw(duty);
    this.#reported = error.message;
    duties.failed({ ...duty, trust }, error);
  }
}
