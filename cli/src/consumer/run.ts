import { resolve } from "node:path";
import { type NamedRun, providersOf, type Run, rateOfAll, workersOf } from "@dekuper/client";
import { DekuperError, KEPT_FETCHED_SECONDS, KEPT_SECONDS } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { formatCost, formatTime, shortId } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Answer, Handler } from "../run.ts";
import { detach, FOLLOWED_RUN } from "../running/detach.ts";
import { findRun, handleOf, named } from "../running/find-run.ts";
import { followAll } from "../running/follow-all.ts";
import { keep, keepHere, keepingOf } from "../running/keeping.ts";
import { keptWords } from "../running/kept-machine.ts";
import { isResumable, resumeAdvice, withResume } from "../running/resume-offer.ts";
import { learnEnd } from "../running/run-notes.ts";
import { keepInputs } from "../running/sent-inputs.ts";
import { awaitFollower, type StartOptions, startOrFollow } from "../running/start.ts";
import { logs } from "./logs.ts";
import { missingModuleWords } from "./missing-module.ts";
import { plan } from "./plan.ts";
import { defaultFolder, printResult, resultExitCode, resultJson, saveResult } from "./result.ts";
import { findTask, runCommand, type ScriptOptions, saveTask } from "./script.ts";
import { sweep } from "./sweep.ts";

interface Options extends ScriptOptions, StartOptions {
  readonly dryRun?: boolean;
  readonly detach?: boolean;
  readonly metric?: string;
  readonly keep?: string;
}

/** `dekuper run FILE` */
export const run: Handler<Options> = async (context, args, options) => {
  if (options.dryRun === true) return plan(context, args, options);
  const session = await context.session();
  const wanted = await findTask(args, options, session.market);
  const save = () =>
    saveTask(wanted, (line) => {
      context.progress.clear();
      context.out.note(line);
    });
  if (options.sweep !== undefined && options.keep !== undefined)
    throw new DekuperError("USAGE", "--keep goes with one run, and not with --sweep.");
  if (options.sweep !== undefined) return sweep(context, wanted, save, { ...options, sweep: options.sweep });
  const rest = await startOrFollow(
    context,
    wanted,
    options,
    async (start): Promise<() => Promise<Answer>> => {
      if (start.kind === "watched" && start.isFollowedHere && !options.detach)
        return () => followBeside(context, start.run, options.to);
      if (start.kind === "watched")
        return () => logs(context, [start.run.taskId], { follow: !options.detach });
      const { run: started, task, told } = start;
      if (start.isAsWritten) await save();
      const known =
        keepingOf(session, started.taskId)?.folder ||
        defaultFolder({ ...named(started), round: started.round });
      const kept = { file: wanted.path, task, folder: resolve(options.to ?? known) };
      if (options.detach === true) {
        await keepInputs(session, started, task);
        const answer = await detach(context, session, { ...kept, run: started }, told);
        return async () => answer;
      }
      if (!context.env[FOLLOWED_RUN]) keepHere(session, started.taskId, kept);
      return () => followToEnd(context, started, kept, { again: runCommand(args, options), told });
    },
  );
  return rest();
};

/** Shows the log of a run that another process of this machine follows, and then its result. */
async function followBeside(context: CommandContext, run: NamedRun, to: string | undefined): Promise<Answer> {
  const session = await context.session();
  const { taskId, name } = run;
  context.progress.clear();
  context.out.note(`Following run ${shortId(taskId)} beside another process. --new starts another.`);
  const log = await logs(context, [taskId], { follow: true });
  await awaitFollower(context, run);
  const result = await saveResult(
    context,
    session,
    run,
    to ?? (keepingOf(session, taskId)?.folder || defaultFolder(run)),
  );
  return {
    json: { taskId, name, ...resultJson(result, session.market.network) },
    exitCode: resultExitCode(result),
    print: (out) => {
      out.line();
      printResult(out, result);
      log.print(out);
    },
  };
}

/** Follows a run, brings its result, and says how it ended. `again`: the command that started it. `told` adds keys to the JSON. */
async function followToEnd(
  context: CommandContext,
  started: Run,
  kept: Parameters<typeof followAll>[2],
  { again, told }: { readonly again: string; readonly told: object },
): Promise<Answer> {
  const session = await context.session();
  const { market, token } = session;
  const { task } = kept;
  const { last, over } = await followAll(context, started, kept);
  const { taskId, leases } = last;
  const provider = providersOf(last);
  const node = leases[0]?.node;
  const name = await handleOf(session, named(last));
  const ended = learnEnd(session, taskId, over.status?.ended);
  const resume =
    !over.status?.keepsUntil && (await isResumable(session, last, over.status))
      ? withResume(again)
      : undefined;
  if (over.status?.result === undefined) {
    // A lost run can go on later, from its checkpoint.
    if (!over.isLost) keep(session, taskId, { folder: kept.folder, isSettled: true });
    throw new DekuperError("WRONG_STATE", over.words, {
      details: { taskId, node, folder: kept.folder },
      hint: `\`dekuper show ${name}\` says what was paid; ${resume === undefined ? "`dekuper run` starts anew" : `\`${resume}\` goes on from what was saved`}.`,
    });
  }
  if (over.isLost) context.out.note(over.words);
  const result = await saveResult(context, session, last, kept.folder, task.copyTo, task.publicLog);
  const onChain = await findRun(session, taskId);
  const { paid } = onChain;
  const payees = providersOf({ leases: [...(last.former ?? []), ...leases] });
  const { keepsUntil } = result;
  const hasFailed = resultExitCode(result) !== 0;
  const cause = hasFailed ? await missingModuleWords(result.logPath, kept.file) : undefined;
  const fetchedAt = Math.floor(Date.now() / 1000);
  const keptUntil = Math.min(fetchedAt + KEPT_FETCHED_SECONDS, result.statement.endedAt + KEPT_SECONDS);
  return {
    json: {
      ...named(last),
      node,
      provider,
      workers: workersOf(last),
      ratePerHour: rateOfAll(leases),
      paid,
      keptUntil,
      ...told,
      ended: ended ?? null,
      canResume: resume !== undefined,
      ...resultJson(result, market.network),
    },
    exitCode: resultExitCode(result),
    print: (out) => {
      out.line();
      printResult(out, { ...result, ...(ended && { ended }) });
      out.line();
      const reuse = `run://${name} is an input for other runs until ${formatTime(keptUntil)}`;
      printFields(out, [
        ["paid", keepsUntil === undefined ? `${formatCost(paid, token)} to ${payees}` : undefined],
        ["cause", cause],
        ["resume", resume && resumeAdvice(result.statement.outcome)],
        ["reuse", result.files.length > 0 && keepsUntil === undefined ? reuse : undefined],
        ["kept", keepsUntil === undefined ? undefined : keptWords(session, onChain, keepsUntil)],
      ]);
      if (keepsUntil !== undefined) return out.next(again, `dekuper shell ${name}`, `dekuper stop ${name}`);
      out.next(...(resume ? [resume] : hasFailed ? [again] : []), `dekuper show ${name}`);
    },
  };
}
