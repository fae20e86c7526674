/**
 * Gets consent before a run goes to a stranger, or loads files that a stranger held beside its secrets.
 *
 * A stranger gets a run only if the user has admitted strangers, which covers the run's secrets and its replacements. Somebody
 * who is there may still refuse the secrets to each one. Saved files need a consent of their own. An answer is stored in the
 * run's record, and covers only that run, its sweep and its kept machine.
 */

import { DekuperError, isDekuperError, msg, option } from "@dekuper/protocol";
import type { Address } from "viem";
import { type AnsweredExposure, describeExposure, type Exposure, type Holder } from "../../model/exposure.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { distrustError, noPolicyError } from "../../model/trust.ts";
import { secretLabelsOf } from "../../task/env/credentials.ts";
import type { PreparedTask } from "../../task/task.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { CACHES_SOURCE, type LoadedFiles, type TraceContext } from "./provenance.ts";
import { answerAbout, exposedBy, isVouchedFor } from "./recorded.ts";

export interface ConsentCallback {
  /**
   * Asks before secrets go to a node that is not trusted, or beside files that such a node held. Return false to refuse.
   * Without it, `trust: "anyone"` is the consent to a node, and `trustSaved` that to the files.
   */
  readonly confirmSecrets?: ((exposure: Exposure) => Promise<boolean>) | undefined;
}

export interface ConsentContext extends TraceContext, ConsentCallback {
  readonly task: PreparedTask;
  /** The answers so far. `remember` must add to them. */
  answers(): Promise<readonly AnsweredExposure[]>;
  remember(exposure: AnsweredExposure): Promise<void>;
  /** True if the run has saved work to lose, and nobody waits for an answer. It then waits for consent, and does not fail. */
  readonly isUnderWay: boolean;
}

type Recipient = Pick<FoundOffer, "node" | "provider">;

/** Asks about a provider that is not trusted. Returns false if the user refuses. Throws `NOT_ALLOWED` unless strangers are admitted. */
export async function consentToProvider(
  context: ConsentContext,
  { node, provider }: Recipient,
): Promise<boolean> {
  const { access, task, confirmSecrets } = context;
  // The user's own settings decide this, so an endorsement of any age will do.
  const verdictOf = (maxAgeMs: number) => trustOf(access).verdict(node, task.choice, maxAgeMs);
  if ((await verdictOf(Number.POSITIVE_INFINITY)).needsConsent) throw noPolicyError(node, context.isUnderWay);
  const secrets = exposedBy(task);
  if (secrets.length === 0) return true;
  const { isTrusted, isAdmitted } = await verdictOf(0);
  // The connections refuse a node that is not admitted, whatever the user would answer.
  if (isTrusted || !isAdmitted) return true;
  const exposure = { node, provider, secrets };
  const known = answerAbout(await context.answers(), node)?.answer;
  if (known === undefined && confirmSecrets === undefined) return true;
  const answer = known ?? ((await confirmSecrets?.(exposure)) ? "agreed" : "refused");
  await context.remember({ ...exposure, answer });
  return answer === "agreed";
}

/** Judges the holders of saved files by today's policy. Throws `ENDORSEMENTS_UNREADABLE`. */
export async function judgeFiles(
  { access, task, isUnderWay }: Pick<ConsentContext, "access" | "task"> & { readonly isUnderWay?: boolean },
  { source, holders }: LoadedFiles,
): Promise<Exposure | undefined> {
  const secrets = secretLabelsOf(task);
  if (secrets.length === 0) return undefined;
  const admitsAnyone = task.choice?.trust === "anyone";
  const judge = async ({ node, isNamed }: Holder): Promise<Address[]> => {
    const only = isVouchedFor(task.choice, node) ? [node] : undefined;
    // The holder could get the secrets anyway, as the run's next provider.
    const trust = isUnderWay && admitsAnyone ? "anyone" : undefined;
    const verdict = await trustOf(access).verdict(node, { only, trust });
    const { isAdmitted, needsConsent, reason } = verdict;
    if (reason === "unverified") throw distrustError(node, verdict);
    const isStillNamed = isNamed && reason !== "blocked" && reason !== "lapsed";
    return (isAdmitted && (admitsAnyone || !needsConsent)) || isStillNamed ? [] : [node];
  };
  const [node, ...others] = (await Promise.all(holders.map(judge))).flat();
  if (node === undefined) return undefined;
  const listed = await access.market.node(node).catch(() => undefined); // the address is enough
  return { node, provider: listed?.offer?.name ?? "A node", secrets, files: { source, others } };
}

/** Asks if a stranger held any of these files. Throws `NOT_ALLOWED` without consent. */
export async function consentToFiles(
  context: ConsentContext,
  loaded: readonly LoadedFiles[],
  trustSaved: boolean | undefined,
): Promise<void> {
  const { confirmSecrets, task } = context;
  if (secretLabelsOf(task).length === 0) return;
  for (const { source, holders } of loaded.filter((files) => files.holders.length > 0)) {
    const settled = (await context.answers()).flatMap(({ node, files, answer }) =>
      files && answer === "agreed" ? [node, ...files.others] : [],
    );
    const open = holders.filter(({ node }) => !settled.includes(node));
    const exposure = await judgeFiles(context, { source, holders: open }).catch((error: unknown) => {
      if (!isDekuperError(error, "ENDORSEMENTS_UNREADABLE") || !trustSaved) throw error;
    });
    if (exposure === undefined) continue;
    if (!(trustSaved || (await confirmSecrets?.(exposure))))
      throw untrustedFilesError(exposure, context.isUnderWay);
    await context.remember({ ...exposure, answer: "agreed" });
  }
}

export function untrustedFilesError(exposure: Exposure, isUnderWay = false): DekuperError {
  const { node, secrets, files } = exposure;
  const otherwise =
    files?.source === CACHES_SOURCE
      ? "delete them with `dekuper volume remove cache:`"
      : isUnderWay
        ? `trust that node with \`dekuper trust add ${node}\``
        : "run the task without secrets";
  return new DekuperError(
    "NOT_ALLOWED",
    `${describeExposure(exposure).warning} These files are not loaded beside ${secrets.join(", ")} without your consent.`,
    {
      details: { node, reason: "untrusted-files" },
      hint: isUnderWay
        ? msg`The run waits until you ${otherwise}. Or stop it, and resume it with ${option("trust-saved")}.`
        : msg`Give ${option("trust-saved")} to load them anyway, or ${otherwise}.`,
      retryable: isUnderWay,
    },
  );
}

export const refusedProviderError = ({ node, provider }: Recipient): DekuperError =>
  new DekuperError("NOT_ALLOWED", `You refused ${provider} your secrets, so it got nothing.`, {
    details: { node },
    hint: "Choose another provider.",
  });
