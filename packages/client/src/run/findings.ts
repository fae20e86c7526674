/** Applies findings to a proposal. Single runs, kept machines, sweeps and roles all pass through here. */

import type { DekuperError } from "@dekuper/protocol";
import { type Finding, openFindings, refusalOf, settleFindings } from "../model/findings.ts";
import { noPolicyError } from "../model/trust.ts";
import { warningsOf } from "../task/preview.ts";
import type { PreparedTask } from "../task/task.ts";
import type { Proposal } from "./proposal.ts";
import type { RunOptions } from "./submission.ts";

export type TrialWarnings = Pick<PreparedTask, "warnings" | "allow">;

function findingsOf({ task, offers, hires, roles }: Proposal): Finding[] {
  if (roles === undefined) return openFindings(warningsOf(task, offers.slice(0, hires)), task.allow);
  const all = roles.flatMap(({ name, first }) => findingsOf(first).map((finding) => ({ name, finding })));
  return [...Map.groupBy(all, ({ finding }) => finding.message).values()].map((same) => {
    const { finding } = same[0] as (typeof same)[number];
    const names = same.map(({ name }) => name).join(", ");
    return same.length === roles.length ? finding : { ...finding, message: `${names}: ${finding.message}` };
  });
}

/** Returns the refusal of a proposal that needs strangers, whom the user has not accepted. */
function strangersRefusalOf({ offers, roles = [], trials }: Proposal): DekuperError | undefined {
  const all = [offers, ...roles.map(({ first }) => first.offers)].flat();
  const stranger = all.find(({ trust }) => trust?.needsConsent);
  return stranger && trials > 0 ? noPolicyError(stranger.node) : undefined;
}

/** Adds a proposal's findings, and their refusal as its `problem`. Each kind that only a later trial has is added once. */
export function withFindings(
  proposal: Proposal,
  options: RunOptions,
  trials: readonly TrialWarnings[] = [],
): Proposal {
  const findings = proposal.trials === 0 ? [] : findingsOf(proposal);
  for (const finding of trials.flatMap(({ warnings = [], allow }) => openFindings(warnings, allow)))
    if (!findings.some(({ kind }) => kind === finding.kind)) findings.push(finding);
  const strangers = options.confirmStrangers ? undefined : strangersRefusalOf(proposal);
  return { ...proposal, findings, problem: proposal.problem ?? refusalOf(findings, options) ?? strangers };
}

/** Gets the user's agreement to a proposal's findings, and then to its price. Throws its `problem`. */
export async function confirmProposal(
  given: Proposal,
  options: RunOptions,
  trials?: readonly TrialWarnings[],
): Promise<void> {
  const proposal = withFindings(given, options, trials);
  if (proposal.problem === undefined) {
    await settleFindings(proposal.findings ?? [], options);
    const refusal = strangersRefusalOf(proposal);
    if (refusal !== undefined && !(await options.confirmStrangers?.())) throw refusal;
  }
  await options.confirm?.(proposal.problem ? proposal : { ...proposal, findings: [] });
  if (proposal.problem) throw proposal.problem;
}
