import {
  type NamedRun,
  type PreparedTask,
  providersOf,
  type Run,
  type RunStore,
  type StartProgress,
  shortfallWords,
  startRun,
} from "@dekuper/client";
import { isDekuperError } from "@dekuper/protocol";
import { reclaim } from "../account/reclaim.ts";
import type { CommandContext } from "../context.ts";
import { formatBytes, formatCost } from "../output/format.ts";
import type { Session } from "../session.ts";
import type { Briefing } from "./briefing.ts";
import { askProviders, problemOf, waitForProvider } from "./find-offers.ts";
import { runExists, runningUnder } from "./namesakes.ts";
import { costWith, hiredOf, type Offers } from "./offers.ts";
import { originFor } from "./project.ts";
import type { ResumeFacts } from "./resume.ts";
import { noteRun } from "./run-notes.ts";
import { secretsGate } from "./secrets-gate.ts";

/** Time that a provider gets to become free after the replaced run has ended, in milliseconds. */
const FREEING_MS = 300_000;

/** What to hire, and on which terms. */
export interface Hiring {
  readonly task: PreparedTask;
  /** Path of the task file. */
  readonly file: string;
  readonly resume?: ResumeFacts | undefined;
  /** Missing if the caller has told the user all about the task. */
  readonly briefing?: Briefing | undefined;
  /** Asks about secrets, if the hire itself is quiet. */
  readonly asking?: CommandContext | undefined;
  /** Waits if all providers are busy or another consumer was faster. */
  readonly isPatient?: boolean | undefined;
  /** True if the user pays for other runs of this name too. */
  readonly isAdded?: boolean | undefined;
  /** The run that was stopped for this one, and the hourly price that the user agreed to then, in token base units. */
  readonly replaced?: { readonly run: NamedRun; readonly ratePerHour: bigint } | undefined;
}

/** Shows the offers, asks once, and hires the cheapest providers that get ready. */
export async function hire(context: CommandContext, hiring: Hiring): Promise<{ run: Run; found: Offers }> {
  const { task, isPatient, replaced } = hiring;
  const until = isPatient ? Number.POSITIVE_INFINITY : replaced ? Date.now() + FREEING_MS : 0;
  await reclaim(context);
  for (;;) {
    const found = await waitForProvider(context, await askProviders(context, task), until);
    try {
      return { run: await hireFrom(context, found, hiring), found };
    } catch (error) {
      if (!isPatient || found.offers.length === 0 || !isDekuperError(error, "NO_NODE_FITS")) throw error;
      context.out.note(error.message);
    }
  }
}

/** Shows what the user is about to order, and returns its terms. Throws if it cannot be ordered. */
export function present(
  { out }: CommandContext,
  found: Offers,
  { briefing, resume, replaced }: Pick<Hiring, "briefing" | "resume" | "replaced">,
): { readonly terms: string; readonly ratePerHour: bigint } {
  const problem = problemOf(found);
  const hired = hiredOf(found);
  if (briefing !== undefined && !out.json && (problem !== undefined || (out.isInteractive && !replaced))) {
    briefing.plan(found, resume);
    out.line();
  } else briefing?.brief(found, resume);
  if (problem !== undefined || hired === undefined) throw problem;
  const amount = (value: bigint) => formatCost(value, found.token);
  const { ratePerHour, atMost } = costWith(hired, found);
  const { workers, providers } = hired;
  const whom = workers === 1 ? providers : `${providers} with ${workers} workers`;
  return { terms: `${whom} for ${amount(ratePerHour)} an hour, ${amount(atMost)} at most`, ratePerHour };
}

async function hireFrom(context: CommandContext, found: Offers, hiring: Hiring): Promise<Run> {
  const { out, signal } = context;
  const session = await context.session();
  const { market, links, key, token } = session;
  const { terms, ratePerHour } = present(context, found, hiring);
  const isAsked = out.isInteractive && context.options.yes !== true;
  const isAgreed = hiring.replaced !== undefined && ratePerHour <= hiring.replaced.ratePerHour;
  if (isAsked && !isAgreed) await context.confirm(`Hire ${terms}?`);
  else out.note(`Hiring ${terms}.`);
  const confirmRate = async ({ provider }: { provider: string }, rate: bigint) => {
    await context.confirm(
      `${provider} asks ${formatCost(rate, token)} an hour, more than you agreed to. Hire it?`,
    );
    return true;
  };
  const together = found.hires > 1 ? hiredOf(found)?.providers : undefined;
  const onProgress = (event: StartProgress) => {
    const isKnown = event.step === "ordering" && hiring.briefing?.hasWarnedOfBalance;
    report(context, isKnown ? { ...event, shortfall: undefined } : event, together);
  };
  return startRun({
    ...{ market, links, key, onProgress, signal },
    store: guardedStore(session, hiring),
    task: found.task,
    offers: found.offers,
    confirmProvider: secretsGate(hiring.asking ?? context, found.task),
    ...(isAsked && { confirmRate }),
  });
}

/**
 * Returns the store in which a run is saved right before its order. It looks for runs of the same name once more, because
 * another machine may have started one during a long wait or upload.
 */
function guardedStore(session: Session, { file, isAdded, replaced }: Hiring): RunStore {
  return {
    ...session.runs,
    save: async (run) => {
      const running = isAdded ? [] : await runningUnder(session, run.spec.name);
      const others = running.filter(
        ({ run: { taskId } }) => taskId !== run.taskId && taskId !== replaced?.run.taskId,
      );
      if (others.length > 0) throw runExists(session, others);
      noteRun(session, run.taskId, originFor(file));
      await session.runs.save(run);
    },
  };
}

/** Shows what happens until the command runs. `together`: names of several providers that get ready at the same time. */
export function report(
  { out, progress, token }: Pick<CommandContext, "out" | "progress" | "token">,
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
      if (event.shortfall !== undefined && token !== undefined) {
        progress.clear();
        out.warn(shortfallWords(event.shortfall, token));
      }
      progress.step(`hiring ${providersOf(event)}`);
      break;
    case "ordered":
      progress.done(`hired for run ${event.taskId.slice(0, 10)}`);
      break;
    case "started":
      progress.step("starting the command");
  }
}
