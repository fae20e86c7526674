/** Builds the output of `dekuper run` and `dekuper attach` for a single run, whether it is followed or detached. */

import type { RunHandle } from "@dekuper/client";
import {
  describeWait,
  endMessage,
  formatProviderNames,
  resultExitCode,
  totalWorkersOf,
} from "@dekuper/client/internal/runs";
import { DekuperError, KEPT_FETCHED_SECONDS, KEPT_SECONDS } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { formatMoney, formatSeconds, formatTime } from "../../output/format.ts";
import { type Field, printFields } from "../../output/table.ts";
import { detach } from "../../runs/background.ts";
import { displayPath, runNameOrId, shortRunId, unambiguousRunName } from "../../runs/find-run.ts";
import { stayOnNoticeOf } from "../../runs/going-home.ts";
import { failureStepsOf, membersJson, printMembers } from "../../runs/member-table.ts";
import type { Reporter } from "../../runs/reporter.ts";
import { describeWarmMachine, runSecondsOf } from "../../runs/run-view.ts";
import { standByForLoop, standByForRerun } from "../../runs/standby-launch.ts";
import { explainEnd } from "./explain-end.ts";
import {
  describeFolder,
  describeOutcome,
  printFiles,
  printGaps,
  printResultWarnings,
  resultFields,
  resultJson,
} from "./result.ts";
import { tunedModelOf } from "./tune/result.ts";
import { followUpResultOf } from "./tuned/result.ts";

/** Hands a run over to a background process. `told` holds extra keys for the JSON output. */
export async function detachAndReport(
  context: CommandContext,
  handle: RunHandle,
  told?: object,
): Promise<CommandResult> {
  const session = await context.session();
  const { pid, logFile, isShared } = await detach(context, [handle]);
  const isStoredAtOnce = handle.admission.proposal?.isUnasked === true;
  if (isShared && isStoredAtOnce) await standByForLoop(context, handle);
  const run = await handle.overview();
  const { id, name, taskId, phase, leases, local, queue } = run;
  // Its admission has just found no namesake, and a second listing would slow a long loop down.
  const isOnly = isStoredAtOnce && !("new" in context.options);
  const typed = isOnly ? runNameOrId(run) : await unambiguousRunName(session, run);
  const folder = session.dekuper.read(run).destination();
  const at = {
    node: leases[0]?.node ?? null,
    provider: local?.launched ? formatProviderNames(local.launched) : null,
  };
  const isWaiting = leases.length === 0 && run.isActive;
  const notice =
    isWaiting && !run.supervisor?.isController ? await stayOnNoticeOf(context, handle) : undefined;
  return {
    json: { name, taskId, id, phase, ...at, pid: pid ?? null, folder, log: logFile ?? null, queue, ...told },
    print: (out) => {
      if (out.isQuiet) return;
      if (queue && local?.wait.refusal) out.paragraph(describeWait(local.wait.refusal, Date.now() / 1000));
      const doing =
        leases.length === 0 && run.isActive ? "waits for a provider" : run.isActive ? "runs" : "ends";
      out.paragraph(
        run.supervisor?.isController
          ? `${typed} ${doing} under its controller, so this machine can be off. \`dekuper attach ${typed}\` downloads its result.`
          : `${typed} ${doing} in the background. Its result will be in ${folder && displayPath(folder)}.`,
      );
      if (notice !== undefined) out.warningParagraph(notice);
      out.next(`dekuper logs ${typed} -f`, `dekuper show ${typed}`, `dekuper stop ${typed}`);
    },
  };
}

/** Follows a run until its result is downloaded, and reports how it ended. `again` is the command that started it. */
export async function followToEnd(
  context: CommandContext,
  handle: RunHandle,
  reporter: Reporter,
  { again, told }: { readonly again?: string; readonly told?: object | undefined } = {},
): Promise<CommandResult> {
  reporter.onOrdered = async () => {
    const { name, taskId, launched } = await handle.local();
    if (taskId === undefined) return;
    reporter.workers = launched ? totalWorkersOf(launched) : await fetchWorkerCount(context, handle);
    reporter.start({ name, taskId });
  };
  await reporter.onOrdered();
  const { run, end, delivery, canResume, group } = await handle.result();
  const session = await context.session();
  const { market, token } = session;
  const { id, taskId, leases, ratePerHour, paid, warmUntil, local } = run;
  const { cost } = group ?? run;
  const node = leases[0]?.node;
  const name = await unambiguousRunName(session, run);
  const { error, advice, steps } = await explainEnd(context, run, { kind: end.kind, canResume, again });
  const rotations = await session.dekuper.read(run).rotationWarnings();
  context.progress.clear();
  if (delivery === undefined || context.out.json) for (const warning of rotations) context.out.warn(warning);
  if (delivery === undefined)
    throw new DekuperError(
      "WRONG_STATE",
      end.kind === "disk-full" ? endMessage({ left: { reason: "task-disk-full" } }) : end.words,
      {
        details: { taskId, node, folder: local?.folder },
        hint: [
          `${advice ? `${advice.cause} ` : ""}\`dekuper show ${name}\` says what was paid.${steps.length > 0 ? " Next:" : ""}`,
          ...steps.map((step) => (typeof step === "string" ? step : step.text)),
        ].join("\n"),
      },
    );
  if (warmUntil !== undefined) await standByForRerun(context, handle);
  const exitCode = resultExitCode(delivery);
  const keptUntil = Math.min(
    Math.floor(Date.now() / 1000) + KEPT_FETCHED_SECONDS,
    delivery.statement.endedAt + KEPT_SECONDS,
  );
  const own = local?.launched;
  const model = await tunedModelOf(delivery);
  const followUp = await followUpResultOf(delivery);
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
      advice: advice ?? null,
      ...resultJson(delivery, market.network),
      ...(model && { model: model.json }),
      ...followUp?.json,
      ...(group && { name: group.name, members: membersJson(group) }),
    },
    exitCode,
    print: (out) => {
      if (out.isQuiet) return;
      const isWarm = warmUntil !== undefined;
      const took = formatSeconds(Math.max(1, runSecondsOf(run, Date.now() / 1000)));
      const reuse = `--after ${name} starts another run with these files\nrun://${name} is an input for other runs until ${formatTime(keptUntil)}`;
      const details: Field[] = [
        ...resultFields(out, delivery, shortRunId(run)),
        ["paid", isWarm ? undefined : `${formatMoney(cost, token)}${payees}`],
        [
          "resume",
          canResume
            ? `--resume continues from what it has saved${isWarm ? ", on a new machine" : ""}`
            : undefined,
        ],
        ["reuse", delivery.files.length > 0 && !isWarm ? reuse : undefined],
      ];
      out.line();
      if (group !== undefined) {
        printMembers(out, group, token);
        out.line();
      }
      printFields(out, [
        [
          "outcome",
          `${describeOutcome(out, delivery, end.words)} It took ${took} and cost ${formatMoney(cost, token)}.`,
        ],
        ["error", error],
        ["cause", advice?.cause],
        ["folder", describeFolder(out, delivery)],
        ...(out.isVerbose ? details : [["copy", delivery.copiedTo] as const]),
        ["kept", isWarm ? describeWarmMachine(run, warmUntil, token) : undefined],
      ]);
      for (const warning of rotations) out.warningParagraph(warning);
      printResultWarnings(out, delivery, reporter.workers);
      if (out.isVerbose) printFiles(out, delivery);
      else printGaps(out, delivery, shortRunId(run));
      model?.print(out);
      followUp?.print(out);
      out.next(
        ...(group ? failureStepsOf(group) : []),
        ...steps,
        ...(model?.nextFor(name) ?? []),
        ...(isWarm ? [`dekuper shell ${name}`, `dekuper stop ${name}`] : []),
      );
    },
  };
}

async function fetchWorkerCount(context: CommandContext, handle: RunHandle): Promise<number> {
  const counting = async () =>
    (await context.dekuper()).read(await handle.overview(), context.signal).workerCount();
  return counting().catch(() => 1);
}
