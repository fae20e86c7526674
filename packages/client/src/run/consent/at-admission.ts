/** Asks about secrets while the user is still there, and before another run is stopped to make room. */

import type { TaskWarning } from "@dekuper/protocol";
import { type AnsweredExposure, mergeHolders } from "../../model/exposure.ts";
import { secretLabelsOf } from "../../task/env/credentials.ts";
import type { Account } from "../account.ts";
import { recordIn } from "../overview.ts";
import type { Proposal } from "../proposal.ts";
import type { RunRecord } from "../record.ts";
import type { StartingPoint } from "../starting-point.ts";
import type { RunOptions } from "../submission.ts";
import {
  type ConsentContext,
  consentToFiles,
  consentToProvider,
  judgeFiles,
  refusedProviderError,
  untrustedFilesError,
} from "./consent.ts";
import { type LoadedFiles, traceCaches, traceStartingFiles, withoutHolders } from "./provenance.ts";
import { withAnswer } from "./recorded.ts";

type ProposedStart = StartingPoint & { readonly proposal: Proposal };

/** The fields with which a new record begins. */
export type InitialConsent = Pick<RunRecord, "heldBy" | "exposures">;

const chosenOf = ({ offers, hires }: Proposal) => offers.slice(0, hires);

/** The run inherits the holders of `files`. Caches are only among the `judged`, because the order may go to another node. */
async function traceProposal(
  account: Account,
  { access, task, resumes, proposal }: ProposedStart,
  { signal, managed }: RunOptions,
): Promise<{ readonly files: LoadedFiles[]; readonly judged: LoadedFiles[] }> {
  const context = { account, access, signal };
  const earlier = { resumes: resumes?.record?.id ?? resumes?.taskId, reuses: proposal.warm?.run.local?.id };
  const offers = managed || secretLabelsOf(task).length === 0 ? [] : chosenOf(proposal);
  const [files, ...caches] = await Promise.all([
    traceStartingFiles(context, task, earlier),
    ...offers.map((offer) => traceCaches(context, task, offer)),
  ]);
  const providers = chosenOf(proposal).map(({ node }) => node);
  // A kept machine's own provider has these secrets already.
  const judged = proposal.warm ? withoutHolders(files, providers) : [...files, ...caches.flat()];
  return { files, judged };
}

/** Gets the consent that a proposal needs, beyond the answers in `given`. Throws `NOT_ALLOWED`. */
export async function consentToProposal(
  account: Account,
  start: ProposedStart,
  options: RunOptions,
  given: readonly AnsweredExposure[] = [],
): Promise<InitialConsent> {
  const { access, task, proposal } = start;
  const { confirmSecrets, trustSaved, signal } = options;
  // A kept machine is reused only with the same secrets.
  const kept = recordIn(proposal.warm?.run)?.exposures?.filter(({ answer }) => answer === "agreed") ?? [];
  let answers: readonly AnsweredExposure[] = [...given, ...kept];
  const context: ConsentContext = {
    account,
    access,
    task,
    signal,
    confirmSecrets,
    answers: async () => answers,
    remember: async (exposure) => {
      answers = withAnswer(answers, exposure);
    },
    isUnderWay: false,
  };
  const { files, judged } = await traceProposal(account, start, options);
  await consentToFiles(context, judged, trustSaved);
  for (const offer of chosenOf(proposal))
    if (!(await consentToProvider(context, offer))) throw refusedProviderError(offer);
  return {
    heldBy: mergeHolders(...files.map(({ holders }) => holders)),
    ...(answers.length > 0 && { exposures: answers }),
  };
}

/** Returns a plan's warnings about saved files that a stranger held. */
export async function savedFileWarnings(
  account: Account,
  start: ProposedStart,
  options: RunOptions,
): Promise<TaskWarning[]> {
  if (secretLabelsOf(start.task).length === 0 || options.trustSaved) return [];
  const { judged } = await traceProposal(account, start, options);
  const verdicts = await Promise.all(judged.map((one) => judgeFiles(start, one)));
  return verdicts.flatMap((found) =>
    found ? { kind: "untrusted-files", message: untrustedFilesError(found).message } : [],
  );
}
