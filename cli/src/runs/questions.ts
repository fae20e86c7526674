/**
 * The prompts and messages that come before money is spent, implemented as callbacks for the SDK. Every launch passes
 * through here, including sweeps and runs on a kept machine. On a terminal the user confirms the price; without one, the
 * plan is printed on stderr and the launch proceeds.
 */

import type { Proposal, RunOptions } from "@dekuper/client";
import type { IfRunningChoice, Namesake } from "@dekuper/client/internal/runs";
import { describeExposure, type Exposure } from "@dekuper/client/internal/trust";
import { DekuperError, isDekuperError, msg, option } from "@dekuper/protocol";
import type { CommandContext } from "../context/context.ts";
import type { Session } from "../context/session.ts";
import { formatCost, formatSeconds, withGpus } from "../output/format.ts";
import { askText, askYesOrNo } from "../output/prompt.ts";
import { describeSameNameRuns, runNameOrId } from "./find-run.ts";
import { printPlanSummary } from "./plan/briefing.ts";
import { balanceShortfallOf, chosenOffersOf } from "./plan/offers.ts";
import { printPlan } from "./plan/print-plan.ts";
import { describeGroupLaunch, printRolesPlan } from "./plan/roles-plan.ts";
import type { Reporter } from "./reporter.ts";

/** The flags of `dekuper run` that decide what happens if a run of the same name is active. `--yes` implies neither. */
export interface NameConflictFlags {
  readonly replace?: boolean | undefined;
  readonly new?: boolean | undefined;
}

/** In a lab, somebody at a terminal waits for their turn. A script fails at once, unless it passes `--wait`. */
export const waitsByDefault = ({ out }: CommandContext, { market }: Session): boolean =>
  out.isInteractive && market.network.lab !== undefined;

/** Returns the SDK callbacks that prompt the user and report progress during a launch. `more` adds lines below the plan. */
export function launchPrompts(
  context: CommandContext,
  session: Session,
  flags: NameConflictFlags,
  reporter: Reporter,
  more: (proposal: Proposal) => readonly string[] = () => [],
): RunOptions {
  const { out, signal } = context;
  if (flags.replace && flags.new)
    throw new DekuperError("USAGE", "--replace and --new exclude each other.", {
      hint: "--replace stops a running run of this name; --new pays for both.",
    });
  return {
    ...providerPrompts(context),
    signal,
    by: "command",
    waitIfBusy: waitsByDefault(context, session),
    trustSaved: (context.options as { readonly trustSaved?: boolean }).trustSaved,
    onEvent: reporter.show,
    ifRunning: flags.replace
      ? "replace"
      : flags.new
        ? "both"
        : (found, preset) => askAboutNameConflict(context, session, found, preset),
    confirm: async (proposal) => {
      const { roles, hires } = proposal;
      const providers = hires > 1 ? chosenOffersOf(proposal)?.providers : undefined;
      reporter.together = roles?.map(({ name }) => name).join(", ") ?? providers;
      reporter.hasWarnedOfBalance = balanceShortfallOf(proposal) !== undefined;
      await confirmLaunch(context, proposal, more(proposal));
    },
    confirmRevival: async (run) => {
      if (out.isInteractive)
        await context.confirm(
          `${runNameOrId(run)} lost its provider. Resume at another one from what it saved?`,
        );
    },
  };
}

/**
 * Returns callbacks that ask before paying a higher rate than the plan showed, or before a stranger can reach the
 * secrets. Returns none with `--yes` or without a terminal.
 */
export function providerPrompts(context: CommandContext): Pick<RunOptions, "confirmRate" | "confirmSecrets"> {
  if (!context.isAttended) return {};
  return {
    confirmRate: async (offer, rate) => {
      const { token } = await context.session();
      await context.confirm(
        `${withGpus(offer.provider, offer)} asks ${formatCost(rate, token)} an hour, more than you agreed to.\nLaunch there?`,
      );
      return true;
    },
    confirmSecrets: (exposure) => askAboutSecrets(context, exposure),
  };
}

/** Prints the plan and, on a terminal, asks the user to confirm it. Throws if the task cannot be ordered. */
async function confirmLaunch(
  context: CommandContext,
  proposal: Proposal,
  lines: readonly string[],
): Promise<void> {
  const { out } = context;
  const { problem, price, warm, stopped, trials, isWaiting, token, controller } = proposal;
  const hired = chosenOffersOf(proposal);
  // Do not ask if the run fits into a kept machine's existing lease, because the user has already agreed to that cost.
  const isAsked = out.isInteractive && warm?.seconds !== 0 && !(out.isQuiet && context.options.yes);
  context.progress.clear();
  if (!out.json && (isAsked || (problem !== undefined && !out.isQuiet))) {
    (proposal.roles ? printRolesPlan : printPlan)(out, proposal);
    out.line();
  } else printPlanSummary(out, proposal);
  if (problem !== undefined || price === undefined || hired === undefined) throw problem;
  if (isAsked || !out.isQuiet) for (const line of lines) out.tell(line);
  const [rate, most] = [price.ratePerHour, price.atMost].map((amount) => formatCost(amount, token));
  const whom = hired.workers === 1 ? hired.providers : `${hired.providers} with ${hired.workers} workers`;
  const naming = (subject: string): string =>
    withGpus(subject, { gpu: proposal.gpu, workers: hired.workers });
  const terms = `${naming(whom)} for ${rate} an hour, ${most} at most`;
  const limits = `up to ${rate} an hour, ${most} at most`;
  const machine = `${naming("the machine")} that ${hired.providers} keeps for you, at ${rate} an hour`;
  const longer = `${warm?.seconds ? `, for ${formatSeconds(warm.seconds)} more` : ""}; with its earlier runs ${most} at most`;
  const managed =
    controller &&
    `${naming(trials > 1 ? `${trials} trials` : "the run")} with a controller at ${controller.provider}, for ${formatCost(controller.total, token)} at most in total`;
  const group = proposal.roles && describeGroupLaunch(proposal);
  const [question, note] = group
    ? [`${stopped.length > 0 ? "Stop it and launch" : "Launch"} ${group}?`, `Launching ${group}.`]
    : managed
      ? [`${stopped.length > 0 ? "Stop it and launch" : "Launch"} ${managed}?`, `Launching ${managed}.`]
      : warm
        ? [`Use ${machine}${longer}?`, `Using ${machine}${longer}.`]
        : lines.length > 0
          ? [
              trials === 1
                ? `Run ${naming("this trial")}?`
                : `Run ${trials} trials like ${naming("this one")}?`,
              undefined,
            ]
          : isWaiting
            ? [
                `Wait for ${naming("a provider")}, and launch for ${limits}?`,
                `Waiting for ${naming("a provider")}, to launch for ${limits}.`,
              ]
            : [
                `${stopped.length > 0 ? "Stop it and launch" : "Launch"} on ${terms}?`,
                `Launching on ${terms}.`,
              ];
  if (isAsked && context.options.yes !== true) await context.confirm(question);
  else if (note !== undefined) out.note(note);
}

const OTHER_PROJECT_HINT = msg`Choose another name with ${option("name")}, or give ${option("new")} to pay for both.`;

/** Stopping another project's run is never advised. */
const hasOtherProject = (namesakes: readonly Namesake[]): boolean =>
  namesakes.some(({ otherProject }) => otherProject !== undefined);

/** Asks whether to follow an active run of the same name, replace it, or pay for both. `preset` is the default answer. */
async function askAboutNameConflict(
  context: CommandContext,
  session: Session,
  found: readonly Namesake[],
  preset: "follow" | undefined,
): Promise<IfRunningChoice | undefined> {
  const { out, progress, signal } = context;
  if (!out.isInteractive || (preset && context.options.yes)) return preset;
  progress.clear();
  out.warn(describeSameNameRuns(session, found));
  if (hasOtherProject(found) && preset === undefined) {
    if (await askYesOrNo(out, "Start this one too?", signal)) return "both";
    throw new DekuperError("NOT_ALLOWED", "Nothing was done.", { hint: OTHER_PROJECT_HINT });
  }
  const question = "Follow, replace, or pay for both?";
  for (;;) {
    const answer = (await askText(out, question, signal, preset ? "[F/r/b]" : "[f/r/b]")).toLowerCase();
    if (answer === "") break;
    const choice = (["follow", "replace", "both"] as const).find((each) => each.startsWith(answer));
    if (choice !== undefined) return choice;
  }
  if (preset !== undefined) return preset;
  throw new DekuperError("NOT_ALLOWED", "You did not choose, so nothing was done.", {
    hint: "Answer f to follow, r to replace, or b to pay for both.",
  });
}

/** Rewrites the SDK's `RUN_EXISTS` error to list the runs of the same name and suggest flags. Other errors are returned as is. */
export function explainRunExistsError(session: Session, error: unknown): unknown {
  const { namesakes = [] } = error as { readonly namesakes?: readonly Namesake[] };
  if (!isDekuperError(error, "RUN_EXISTS") || namesakes.length === 0) return error;
  const hint = hasOtherProject(namesakes)
    ? OTHER_PROJECT_HINT
    : namesakes.length > 1
      ? msg`Stop them with \`dekuper stop ID\`, follow one with \`dekuper logs ID -f\`, or give ${option("new")} to pay for one more.`
      : msg`Give ${option("replace")} to stop it first, or ${option("new")} to pay for both. \`dekuper logs ${String(error.details.run)} -f\` follows it.`;
  return new DekuperError("RUN_EXISTS", describeSameNameRuns(session, namesakes), {
    details: error.details,
    hint,
  });
}

function askAboutSecrets({ out, progress, signal }: CommandContext, exposure: Exposure): Promise<boolean> {
  const { warning, question } = describeExposure(exposure);
  progress.clear();
  out.warn(warning);
  out.tell(`To skip this question from now on:\n  ${out.typed(`dekuper trust add ${exposure.node}`)}`);
  return askYesOrNo(out, question, signal);
}
