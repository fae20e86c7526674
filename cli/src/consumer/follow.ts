/** Builds the output of `dekuper run` and `dekuper attach` for a single run, whether it is followed or detached. */

import type { RunHandle } from "@dekuper/client";
import {
  endMessage,
  endRuleOf,
  formatProviderNames,
  type RunRecord,
  totalWorkersOf,
} from "@dekuper/client/internal";
import { DekuperError, KEPT_FETCHED_SECONDS, KEPT_SECONDS } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { shellQuote } from "../invocation.ts";
import { formatCost, formatTime } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { CommandResult } from "../run.ts";
import { detach, ensureStandbyProcess } from "../running/background.ts";
import { displayPath, shortRunId, unambiguousRunName } from "../running/find-run.ts";
import type { Reporter } from "../running/reporter.ts";
import { addResumeFlag } from "../running/resume-words.ts";
import { describeWarmMachine } from "../running/run-view.ts";
import { adviceFor, printNextSteps } from "./advice.ts";
import { wayOutOfFailedResume } from "./failed-resume.ts";
import { printResult, resultExitCode, resultJson } from "./result.ts";

/** Returns the command line that repeats a recorded run. Release 0.1.0 did not store the task file's path. */
export const rerunCommandOf = ({ origin: { file, again } }: RunRecord): string =>
  again ?? `dekuper run ${file === undefined ? "FILE" : shellQuote(displayPath(file))}`;

/** Hands a run over to a background process. `told` holds extra keys for the JSON output. */
export async function detachAndReport(
  context: CommandContext,
  handle: RunHandle,
  told?: object,
): Promise<CommandResult> {
  const session = await context.session();
  const { pid, logFile } = await detach(context, [handle]);
  const run = await handle.overview();
  const { id, name, taskId, phase, leases, record } = run;
  const typed = await unambiguousRunName(session, run);
  const folder = record && (record.folder ?? session.dekuper.account.host.files.defaultFolder?.(record));
  const at = {
    node: leases[0]?.node ?? null,
    provider: record?.run ? formatProviderNames(record.run) : null,
  };
  return {
    json: { name, taskId, id, phase, ...at, pid: pid ?? null, folder, log: logFile ?? null, ...told },
    print: (out) => {
      const doing =
        leases.length === 0 && run.isActive ? "waits for a provider" : run.isActive ? "runs" : "ends";
      out.paragraph(
        run.supervisor?.isController
          ? `${typed} ${doing} under its controller, so this machine can be off. \`dekuper attach ${typed}\` downloads its result.`
          : `${typed} ${doing} in the background. Its result will be in ${folder && displayPath(folder)}.`,
      );
      out.next(`dekuper logs ${typed} -f`, `dekuper show ${typed}`, `dekuper stop ${typed}`);
    },
  };
}

/** Follows a run until its result is downloaded, and reports how it ended. `again` is the command that started it. */
export async function followToEnd(
  context: CommandContext,
  handle: RunHandle,
  reporter: Reporter,
  { again: typedAgain, told }: { readonly again?: string; readonly told?: object | undefined } = {},
): Promise<CommandResult> {
  reporter.onHired = async () => {
    const { name, run, foreign, pending } = await handle.record();
    const { taskId } = run ?? foreign ?? {};
    if (taskId === undefined || pending?.kind === "first") return;
    reporter.workers = run ? totalWorkersOf(run) : await fetchWorkerCount(context, handle);
    reporter.start({ name, taskId });
  };
  await reporter.onHired();
  const { run, end, delivery, canResume } = await handle.result();
  const session = await context.session();
  const { market, token } = session;
  const { id, taskId, leases, ratePerHour, paid, cost, warmUntil } = run;
  const record = run.record ?? (await handle.record());
  const node = leases[0]?.node;
  const name = await unambiguousRunName(session, run);
  const again = typedAgain ?? rerunCommandOf(record);
  const resume = canResume ? addResumeFlag(again) : undefined;
  const diagnosis = await session.dekuper.read(run).advice(end.kind, { isLocalOnly: true });
  const advice = adviceFor(context.out.caller, diagnosis, record, token);
  const wayOut = advice || !delivery ? undefined : await wayOutOfFailedResume(context, run, again);
  const first = advice === undefined ? "" : `${advice.cause} First ${advice.change}. `;
  if (delivery === undefined)
    throw new DekuperError(
      "WRONG_STATE",
      end.kind === "disk-full" ? endMessage({ left: { reason: "task-disk-full" } }) : end.words,
      {
        details: { taskId, node, folder: record.folder },
        hint: `${first}\`dekuper show ${name}\` says what was paid; ${resume === undefined ? "`dekuper run` starts anew" : `\`${resume}\` resumes from what was saved`}.`,
      },
    );
  if (warmUntil !== undefined) await ensureStandbyProcess(context, handle);
  const exitCode = resultExitCode(delivery);
  const keptUntil = Math.min(
    Math.floor(Date.now() / 1000) + KEPT_FETCHED_SECONDS,
    delivery.statement.endedAt + KEPT_SECONDS,
  );
  const own = record.run;
  const payees = own ? ` to ${formatProviderNames({ leases: [...(own.former ?? []), ...own.leases] })}` : "";
  return {
    json: {
      name: run.name,
      taskId,
      id,
      node,
      provider: own ? formatProviderNames(own) : null,
      workers: reporter.workers,
      ratePerHour,
      paid,
      cost,
      keptUntil,
      ...told,
      ended: end.ended ?? null,
      canResume,
      advice: advice ?? wayOut?.advice ?? null,
      ...resultJson(delivery, market.network),
    },
    exitCode,
    print: (out) => {
      const isWarm = warmUntil !== undefined;
      const { isFailure, label } = endRuleOf(end.kind);
      out.line();
      if (isFailure && out.isInteractive) context.progress.fail(label);
      printResult(out, delivery, shortRunId(run), end.words);
      out.line();
      const reuse = `run://${name} is an input for other runs until ${formatTime(keptUntil)}`;
      printFields(out, [
        ["paid", isWarm ? undefined : `${formatCost(cost, token)}${payees}`],
        ["cause", (advice ?? wayOut?.advice)?.cause],
        [
          "resume",
          wayOut
            ? undefined
            : resume && `--resume continues from what it has saved${isWarm ? ", on a new machine" : ""}`,
        ],
        ["reuse", delivery.files.length > 0 && !isWarm ? reuse : undefined],
        ["kept", isWarm ? describeWarmMachine(run, warmUntil, token) : undefined],
      ]);
      if (isWarm) {
        // After an error, the usual next step is a fix and another try on the same machine.
        const runs = end.kind === "failed" ? new Set([again, wayOut?.command ?? resume]) : [resume, again];
        const [likely, ...other] = [...runs].filter((command) => command !== undefined);
        return printNextSteps(out, advice, likely, ...other, `dekuper shell ${name}`, `dekuper stop ${name}`);
      }
      printNextSteps(
        out,
        advice,
        wayOut?.command ?? resume ?? (exitCode !== 0 && own ? again : undefined),
        `dekuper show ${name}`,
      );
    },
  };
}

async function fetchWorkerCount(context: CommandContext, handle: RunHandle): Promise<number> {
  const counting = async () =>
    (await context.dekuper()).read(await handle.overview(), context.signal).workerCount();
  return counting().catch(() => 1);
}
