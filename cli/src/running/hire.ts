import {
  networkWords,
  type PreparedTask,
  providersOf,
  type Run,
  type StartProgress,
  startRun,
} from "@dekuper/client";
import { isDekuperError } from "@dekuper/protocol";
import { askProviders, problemOf, waitForProvider } from "../consumer/find-offers.ts";
import { costWith, hiredOf, leftOutWords, type Offers, printOffers, waysWords } from "../consumer/offers.ts";
import type { CommandContext } from "../context.ts";
import { formatBytes, formatCost } from "../output/format.ts";

/**
 * Shows the offers, asks once, and hires the cheapest providers that get ready. With `isPatient`, it waits if
 * all providers are busy or another consumer was faster.
 */
export async function hire(context: CommandContext, task: PreparedTask, isPatient = false): Promise<Run> {
  for (;;) {
    let found = await askProviders(context, task);
    if (isPatient && found.offers.length === 0) found = await waitForProvider(context, found);
    try {
      return await hireFrom(context, found);
    } catch (error) {
      if (!isPatient || found.offers.length === 0 || !isDekuperError(error, "NO_NODE_FITS")) throw error;
      context.out.note(error.message);
    }
  }
}

async function hireFrom(context: CommandContext, found: Offers): Promise<Run> {
  const { out, signal } = context;
  const { market, links, key, runs: store, token } = await context.session();
  const { task } = found;
  const problem = problemOf(found);
  const hired = hiredOf(found);
  if (!out.json && (problem !== undefined || out.isInteractive)) {
    printOffers(out, found);
    out.line();
  } else if (task.missingNetwork !== undefined) {
    out.note(out.paintNote("yellow", networkWords(task.missingNetwork)));
  }
  if (problem !== undefined || hired === undefined) throw problem;
  const amount = (value: bigint) => formatCost(value, token);
  const { ratePerHour, atMost } = costWith(hired, found);
  const { workers, providers } = hired;
  const whom = workers === 1 ? providers : `${providers} with ${workers} workers`;
  const terms = `${whom} for ${amount(ratePerHour)} an hour, ${amount(atMost)} at most`;
  const isAsked = out.isInteractive && context.options.yes !== true;
  if (isAsked) await context.confirm(`Hire ${terms}?`);
  else out.note(`Hiring ${terms}.`);
  if (!out.isInteractive && found.ways.length > 0) out.note(`${waysWords(found.ways)}.`);
  if (!out.isInteractive && task.inputFacts?.leftOut.length)
    out.note(`Stays here: ${leftOutWords(task.inputFacts)}.`);
  const confirmRate = async ({ provider }: { provider: string }, rate: bigint) => {
    await context.confirm(`${provider} asks ${amount(rate)} an hour, more than you agreed to. Hire it?`);
    return true;
  };
  return startRun({
    market,
    links,
    key,
    store,
    task,
    offers: found.offers,
    onProgress: (event) => report(context, event, found.hires > 1 ? providers : undefined),
    signal,
    ...(isAsked && { confirmRate }),
  });
}

/** Shows what happens until the command runs. `together`: names of several providers that get ready at the same time. */
export function report(
  { out, progress }: Pick<CommandContext, "out" | "progress">,
  event: StartProgress,
  together?: string,
): void {
  const of = (provider: string, doing: string) => (together === undefined ? doing : `${provider}: ${doing}`);
  switch (event.step) {
    case "preparing":
      progress.step(`preparing ${together ?? event.provider}`, of(event.provider, event.doing));
      break;
    case "sending": // while the node prepares itself
      progress.step(
        `preparing ${together ?? event.provider}`,
        of(event.provider, `sent ${formatBytes(event.sent)} of ${formatBytes(event.total)}`),
      );
      break;
    case "failed":
      progress.clear();
      out.note(out.paintNote("yellow", `${event.provider}: ${event.words}`));
      break;
    case "ordering":
      progress.step(`hiring ${providersOf(event)}`);
      break;
    case "ordered":
      progress.done(`hired for run ${event.taskId.slice(0, 10)}`);
      break;
    case "started":
      progress.step("starting the command");
  }
}
