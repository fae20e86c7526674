/**
 * Gets consent before a run's secrets go to a stranger, or beside files that a stranger held.
 *
 * The trust policy has already decided that the node may run the task. What remains is to ask if somebody is there, and to
 * warn if not. An answer is stored in the run's record, and covers only that run, its sweep and its kept machine.
 */

import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { msg, option } from "@dekuper/protocol/internal";
import type { Address } from "viem";
import { type AnsweredExposure, describeExposure, type Exposure, type Holder } from "../../model/exposure.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { distrustError } from "../../model/trust.ts";
import { secretLabelsOf } from "../../task/env/credentials.ts";
import type { PreparedTask } from "../../task/task.ts";
import { trustOf } from "../../transport/trust-gate.ts";
import { CACHES_SOURCE, type LoadedFiles, type TraceContext } from "./provenance.ts";
import { answerAbout, exposedBy, isVouchedFor } from "./recorded.ts";

export interface ConsentCallback {
  /**
   * Asks before secrets go to a node that is not trusted, or beside files that such a node held. Return false to refuse.
   * Without it, the run emits a warning instead, except where saved files need `trustSaved`.
   */
  readonly confirmSecrets?: ((exposure: Exposure) => Promise<boolean>) | undefined;
}

export interface ConsentContext extends TraceContext, ConsentCallback {
  readonly task: PreparedTask;
  /** The answers so far. `remember` must add to them. */
  answers(): Promise<readonly AnsweredExposure[]>;
  remember(exposure: AnsweredExposure): Promise<void>;
  warn(words: string): unknown;
}

type Recipient = Pick<FoundOffer, "node" | "provider">;

/** Asks or warns if a provider is not trusted. Returns false if the user refuses. */
export async function consentToProvider(
  context: ConsentContext,
  { node, provider }: Recipient,
): Promise<boolean> {
  const { access, task, confirmSecrets } = context;
  const secrets = exposedBy(task);
  if (secrets.length === 0) return true;
  const { isTrusted, isAdmitted } = await trustOf(access).verdict(node, task.choice);
  // The connections refuse a node that is not admitted, whatever the user would answer.
  if (isTrusted || !isAdmitted) return true;
  const exposure = { node, provider, secrets };
  const known = answerAbout(await context.answers(), node)?.answer;
  const answer =
    known ?? (confirmSecrets ? ((await confirmSecrets(exposure)) ? "agreed" : "refused") : "unasked");
  await context.remember({ ...exposure, answer });
  if (known === undefined && answer === "unasked") await context.warn(describeExposure(exposure).unasked);
  return answer !== "refused";
}

interface FileExposure {
  readonly exposure: Exposure;
  /** False if no policy exists and none of the holders is blocked. */
  readonly needsConsent: boolean;
}

/** Judges the holders of saved files by today's policy. `providers` are the nodes that get the secrets anyway. Throws `ENDORSEMENTS_UNREADABLE`. */
export async function judgeFiles(
  { access, task }: Pick<ConsentContext, "access" | "task">,
  { source, holders }: LoadedFiles,
  providers: readonly Address[],
): Promise<FileExposure | undefined> {
  const secrets = secretLabelsOf(task);
  if (secrets.length === 0) return undefined;
  // The user is asked or warned about such a provider anyway.
  const isAdmittedByOnly = (node: Address, reason: string) =>
    reason !== "blocked" && task.choice?.only?.includes(node) === true;
  const judge = async ({ node, isNamed }: Holder) => {
    const only = isVouchedFor(task.choice, node) ? [node] : undefined;
    const verdict = await trustOf(access).verdict(node, { only });
    const { isTrusted, reason } = verdict;
    if (reason === "unverified") throw distrustError(node, verdict);
    const isStillNamed = isNamed && reason !== "blocked" && reason !== "lapsed";
    const isCovered = providers.includes(node) && (reason === "no-policy" || isAdmittedByOnly(node, reason));
    return isTrusted || isStillNamed || isCovered ? [] : [{ node, reason }];
  };
  const strangers = (await Promise.all(holders.map(judge))).flat();
  const [node, ...others] = strangers.map((stranger) => stranger.node);
  if (node === undefined) return undefined;
  const listed = await access.market.node(node).catch(() => undefined); // the address is enough
  return {
    exposure: { node, provider: listed?.offer?.name ?? "A node", secrets, files: { source, others } },
    needsConsent: strangers.some(({ reason }) => reason !== "no-policy"),
  };
}

export interface FileConsentTerms {
  readonly providers: readonly Address[];
  readonly trustSaved: boolean | undefined;
  /** True if the run is under way, and would lose work if it could not continue. */
  readonly mustContinue: boolean;
}

/** Asks or warns if a stranger held any of these files. Throws `NOT_ALLOWED` if consent is refused, or needed and missing. */
export async function consentToFiles(
  context: ConsentContext,
  loaded: readonly LoadedFiles[],
  { providers, trustSaved, mustContinue }: FileConsentTerms,
): Promise<void> {
  const { confirmSecrets, task } = context;
  if (secretLabelsOf(task).length === 0) return;
  for (const { source, holders } of loaded.filter((files) => files.holders.length > 0)) {
    const settled = (await context.answers()).flatMap(({ node, files }) =>
      files ? [node, ...files.others] : [],
    );
    const open = holders.filter(({ node }) => !settled.includes(node));
    const judged = await judgeFiles(context, { source, holders: open }, providers).catch(
      async (error: unknown) => {
        if (!isDekuperError(error, "ENDORSEMENTS_UNREADABLE") || !(trustSaved || mustContinue)) throw error;
        await context.warn(
          `The endorsements cannot be read, so it is unknown whether a stranger held ${source}.`,
        );
        return undefined;
      },
    );
    const { exposure, needsConsent } = judged ?? {};
    if (exposure === undefined) continue;
    const isAgreed = trustSaved || (await confirmSecrets?.(exposure));
    if (isAgreed === false || (!isAgreed && needsConsent && !mustContinue))
      throw untrustedFilesError(exposure);
    await context.remember({ ...exposure, answer: isAgreed ? "agreed" : "unasked" });
    if (!isAgreed) await context.warn(describeExposure(exposure).unasked);
  }
}

function untrustedFilesError(exposure: Exposure): DekuperError {
  const { node, secrets, files } = exposure;
  const otherwise =
    files?.source === CACHES_SOURCE
      ? "delete them with `dekuper volume remove cache:`"
      : "run the task without secrets";
  return new DekuperError(
    "NOT_ALLOWED",
    `${describeExposure(exposure).warning} These files are not loaded beside ${secrets.join(", ")} without your consent.`,
    {
      details: { node, reason: "untrusted-files" },
      hint: msg`Give ${option("trust-saved")} to load them anyway, or ${otherwise}.`,
    },
  );
}

export const refusedProviderError = ({ node, provider }: Recipient): DekuperError =>
  new DekuperError("NOT_ALLOWED", `You refused ${provider} your secrets, so it got nothing.`, {
    details: { node },
    hint: "Choose another provider.",
  });
