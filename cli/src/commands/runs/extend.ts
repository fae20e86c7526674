import type { RunGroup } from "@dekuper/client";
import { describeShortfall } from "@dekuper/client/internal/account";
import type { ExtensionProposal } from "@dekuper/client/internal/runs";
import { costOf, DekuperError, MAX_RUN_SECONDS, parseSeconds } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { formatCost, formatSeconds, formatTime, plural, withGpus } from "../../output/format.ts";
import { FOREGROUND_RETRY_TIMEOUT_MS, withBackgroundRetry } from "../../runs/background.ts";
import { groupName, orGroup } from "../../runs/find-group.ts";
import { findRun, runNameOrId, unambiguousRunName } from "../../runs/find-run.ts";
import { rentedGpusOf } from "../../runs/rented-gpus.ts";
import { forEachMember, isRunning, requireMembers } from "./each-member.ts";

function parseExtension(time: string): number {
  const seconds = parseSeconds(time);
  if (seconds >= 1 && seconds <= MAX_RUN_SECONDS) return seconds;
  throw new DekuperError(
    "USAGE",
    `Got ${time}, expected a time from 1s to ${formatSeconds(MAX_RUN_SECONDS)}.`,
  );
}

const extendRun: Handler<{ isAgreed?: boolean }> = async (
  context,
  [text = "", time = ""],
  { isAgreed = false },
) => {
  const seconds = parseExtension(time);
  const session = await context.session();
  const { token } = session;
  const found = await findRun(session, text);
  const name = runNameOrId(found);
  const subject = withGpus(name, await rentedGpusOf(session, found));
  const handle = await session.dekuper.attach(found, { signal: context.signal });
  let proposed: ExtensionProposal | undefined;
  const confirm = async (proposal: ExtensionProposal): Promise<void> => {
    proposed = proposal;
    await confirmExtension(context, `${subject} by ${formatSeconds(seconds)}`, subject, proposal, isAgreed);
    context.progress.step(`extending ${name}`);
  };
  const extended = await withBackgroundRetry(context, [handle], () =>
    handle.extend(seconds, { confirm, patienceMs: FOREGROUND_RETRY_TIMEOUT_MS }),
  );
  const run = await handle.overview();
  const { taskId, timeLimitAt } = run;
  const { more = extended?.more, shortfall = null } = proposed ?? {};
  const { atMost } = proposed ?? { atMost: run.local?.budget ?? run.atMost };
  const typed = await unambiguousRunName(session, run);
  return {
    json: {
      taskId,
      name: run.name,
      seconds,
      more,
      ...extended,
      atMost,
      timeLimitAt: timeLimitAt ?? null,
      shortfall,
    },
    print: (out) => {
      const until = timeLimitAt === undefined ? "" : `, until about ${formatTime(timeLimitAt)}`;
      out.paragraph(`${subject} has ${formatSeconds(seconds)} more${until}.`);
      if (more !== undefined)
        out.paragraph(
          `That costs up to ${formatCost(more, token)}, and the whole run ${formatCost(atMost, token)} at most.`,
        );
      if (extended?.isConfirmed === false)
        out.warn("The provider has not yet confirmed the command's new time limit.");
      out.next(`dekuper show ${typed}`);
    },
  };
};

/** `dekuper extend RUN TIME`: raises the time limit of a run, or of a sweep's running trials, at the same hourly price. */
export const extend = orGroup(extendRun, async (context, group, [, time = ""]) => {
  const runs = requireMembers(group, isRunning, "is running");
  const seconds = parseExtension(time);
  if (group.lead !== undefined) return extendRoles(context, group, seconds);
  const more = runs.reduce((sum, { ratePerHour }) => sum + costOf(ratePerHour, seconds), 0n);
  const cost = formatCost(more, (await context.session()).token);
  if (context.out.isInteractive)
    await context.confirm(
      `Extend ${plural(runs.length, "trial")} of ${group.name} by ${formatSeconds(seconds)}, for up to ${cost} at their current prices?`,
    );
  return forEachMember(context, group, runs, ({ id }) => extendRun(context, [id, time], { isAgreed: true }));
});

/** Extends the running members of a task with roles, after one question about their one budget. */
async function extendRoles(
  context: CommandContext,
  group: RunGroup,
  seconds: number,
): Promise<CommandResult> {
  const { dekuper, token } = await context.session();
  const name = groupName(group);
  const handle = dekuper.attachRoles(group, { signal: context.signal });
  let proposed: ExtensionProposal | undefined;
  const confirm = async (proposal: ExtensionProposal): Promise<void> => {
    proposed = proposal;
    await confirmExtension(context, `${name} by ${formatSeconds(seconds)}`, name, proposal, false);
    context.progress.step(`extending ${name}`);
  };
  await withBackgroundRetry(context, [handle, ...handle.replicas], () =>
    handle.extend(seconds, { confirm, patienceMs: FOREGROUND_RETRY_TIMEOUT_MS }),
  );
  const { timeLimitAt = null } = await handle.overview();
  const { more = null, atMost = null, shortfall = null } = proposed ?? {};
  return {
    json: { name: group.name, seconds, more, atMost, timeLimitAt, shortfall },
    print: (out) => {
      const until = timeLimitAt === null ? "" : `, until about ${formatTime(timeLimitAt)}`;
      out.paragraph(`${name} has ${formatSeconds(seconds)} more${until}.`);
      if (more !== null && atMost !== null)
        out.paragraph(
          `That costs up to ${formatCost(more, token)}, and the whole group ${formatCost(atMost, token)} at most.`,
        );
      out.next(`dekuper show ${name}`);
    },
  };
}

/**
 * Asks the user to confirm the cost of an extension. Without a terminal, `--yes` is required only if the run could exceed
 * its budget, or if this machine does not know the budget. With `isAgreed`, only that is left to ask.
 */
async function confirmExtension(
  context: CommandContext,
  what: string,
  name: string,
  { more, atMost, budget, isAboveBudget, shortfall }: ExtensionProposal,
  isAgreed: boolean,
): Promise<void> {
  const { out } = context;
  const { token } = await context.session();
  const money = (amount: bigint) => formatCost(amount, token);
  if (shortfall !== undefined) out.warn(describeShortfall(shortfall, token));
  if (budget === null || isAboveBudget) {
    const limit =
      typeof budget === "bigint" ? `its budget is ${money(budget)}` : "this machine does not know its budget";
    const words = `${name} could then cost ${money(atMost)}, and ${limit}.`;
    if (out.isInteractive || context.options.yes === true) return context.confirm(`${words}\nExtend it?`);
    throw new DekuperError("USAGE", words, {
      details: { more, atMost, budget: budget ?? undefined },
      hint: "Add --yes to extend it all the same.",
    });
  }
  if (out.isInteractive && !isAgreed)
    await context.confirm(`Extend ${what} for ${money(more)}, ${money(atMost)} at most in total?`);
}
