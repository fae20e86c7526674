import {
  type ExtensionCost,
  extendRun,
  type Run,
  readableRuns,
  readCommitments,
  shortfallOfRunning,
  shortfallWords,
} from "@dekuper/client";
import { DekuperError, HAND_OVER_SECONDS, MAX_RUN_SECONDS, parseSeconds } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { formatCost, formatSeconds, formatTime } from "../output/format.ts";
import type { Handler } from "../run.ts";
import { findRun, handleOf, nameOf } from "../running/find-run.ts";
import { notesOf } from "../running/run-notes.ts";
import type { Session } from "../session.ts";

/** `dekuper extend RUN TIME` */
export const extend: Handler = async (context, [text = "", time = ""]) => {
  const seconds = parseSeconds(time);
  if (seconds < 1 || seconds > MAX_RUN_SECONDS)
    throw new DekuperError(
      "USAGE",
      `Got ${time}, expected a time from 1s to ${formatSeconds(MAX_RUN_SECONDS)}.`,
    );
  const session = await context.session();
  const { market, links, token } = session;
  const found = await findRun(session, text);
  const record = (await readableRuns(session.runs)).find(({ taskId }) => taskId === found.taskId);
  const name = nameOf({ ...found, name: record?.spec.name ?? found.name });
  const extended = await extendRun({
    ...{ market, links, seconds, signal: context.signal },
    run: record ?? found,
    confirm: async (cost) => {
      await askIfOverBudget(context, session, { name, record, cost });
      context.progress.step(`extending ${name}`);
      return true;
    },
  });
  const { atMost, more, endsAt, isConfirmed } = extended;
  // A provider that replaces a lost one gets the rest of the budget.
  if (record?.budget !== undefined && atMost > record.budget)
    await session.runs.save({ ...((await session.runs.load(record.taskId)) ?? record), budget: atMost });
  const shortfall = shortfallOfRunning(await readCommitments(market, found.consumer), found.leases);
  const handle = await handleOf(session, { ...found, name });
  return {
    json: { taskId: found.taskId, name: found.name, seconds, ...extended, shortfall: shortfall ?? null },
    print: (out) => {
      const until = formatTime(endsAt - HAND_OVER_SECONDS);
      out.paragraph(`${name} has ${formatSeconds(seconds)} more, until about ${until}.`);
      out.paragraph(
        `That costs ${formatCost(more, token)} at most, and the whole run ${formatCost(atMost, token)}.`,
      );
      if (!isConfirmed) out.warn("The provider has not yet confirmed the command's new time limit.");
      if (shortfall !== undefined) out.warn(shortfallWords(shortfall, token));
      out.next(`dekuper show ${handle}`);
    },
  };
};

/** Asks if the run would pass its budget, or if only another machine or an earlier release knew that. */
async function askIfOverBudget(
  context: CommandContext,
  session: Session,
  {
    name,
    record,
    cost,
  }: { readonly name: string; readonly record: Run | undefined; readonly cost: ExtensionCost },
): Promise<void> {
  const money = (amount: bigint) => formatCost(amount, session.token);
  const budget = record?.budget;
  const isKnown =
    budget !== undefined || (record !== undefined && notesOf(session, record.taskId).file !== undefined);
  if (isKnown && (budget === undefined || cost.atMost <= budget)) return;
  const limit =
    budget === undefined ? "this machine does not know its budget" : `its budget is ${money(budget)}`;
  const words = `${name} could then cost ${money(cost.atMost)}, and ${limit}.`;
  if (!context.out.isInteractive && context.options.yes !== true)
    throw new DekuperError("USAGE", words, {
      details: { ...cost, budget },
      hint: "Add --yes to extend it all the same.",
    });
  await context.confirm(`${words} Extend it?`);
}
