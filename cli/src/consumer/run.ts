import { resolve } from "node:path";
import { providersOf, rateOfAll, workersOf } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { DekuperError, KEPT_FETCHED_SECONDS, KEPT_SECONDS } from "@dekuper/protocol";
import { formatCost, formatTime } from "../output/format.ts";
import { printFields } from "../output/table.ts";
import type { Handler } from "../run.ts";
import { detach } from "../running/detach.ts";
import { followAll } from "../running/follow-all.ts";
import { goOn } from "../running/go-on.ts";
import { hire } from "../running/hire.ts";
import { keep, keepingOf } from "../running/keeping.ts";
import { saltOf } from "../running/salt.ts";
import { readTask } from "./find-offers.ts";
import { findRun, named, nameOf } from "./find-run.ts";
import { plan } from "./plan.ts";
import { defaultFolder, exitCodeOf, printResult, resultJson, saveResult } from "./result.ts";
import { findTask, runCommand, type ScriptOptions, saveTask } from "./script.ts";
import { sweep } from "./sweep.ts";

interface Options extends ScriptOptions {
  readonly dryRun?: boolean;
  readonly to?: string;
  readonly new?: boolean;
  readonly detach?: boolean;
  readonly wait?: boolean;
  readonly sweep?: readonly string[];
  readonly metric?: string;
}

/** `dekuper run FILE` */
export const run: Handler<Options> = async (context, args, options) => {
  if (options.dryRun === true) return plan(context, args, options);
  const session = await context.session();
  const wanted = await findTask(args, options);
  const save = () =>
    saveTask(wanted, (line) => {
      context.progress.clear();
      context.out.note(line);
    });
  if (options.sweep !== undefined) return sweep(context, wanted, save, { ...options, sweep: options.sweep });
  const { market, token } = session;
  const { path: file } = wanted;
  const task = await readTask(context, file, { file: wanted.file, salt: await saltOf(session, file) });
  const found = options.new === true ? undefined : await goOn(context, task, file);
  const salt = (found ?? task).spec.salt;
  if (options.to !== undefined) await folderSink(options.to, { salt }); // check the folder before anything is paid
  const started = found ?? (await hire(context, task, options.wait));
  await save();
  const known = keepingOf(session, started.taskId)?.folder || defaultFolder(named(started));
  const kept = { file, task, folder: resolve(options.to ?? known) };
  if (options.detach === true) return detach(context, session, { ...kept, run: started });

  const { last, over } = await followAll(context, started, kept);
  const { taskId, leases } = last;
  const provider = providersOf(last);
  const node = leases[0]?.node;
  const name = nameOf(named(last));
  if (over.status?.result === undefined) {
    // A lost run can go on later, from its checkpoint.
    if (!over.isLost) keep(session, taskId, { folder: kept.folder, isSettled: true });
    throw new DekuperError("WRONG_STATE", over.words, {
      details: { taskId, node, folder: kept.folder },
      hint: `\`dekuper show ${name}\` says what was paid; \`dekuper run\` tries another provider.`,
    });
  }
  if (over.isLost) context.out.note(over.words);
  const result = await saveResult(context, session, last, kept.folder, task.copyTo);
  const { paid } = await findRun(session, taskId);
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
      ...resultJson(result, market.network),
    },
    exitCode: exitCodeOf(result.statement),
    print: (out) => {
      out.line();
      printResult(out, result);
      out.line();
      const reuse = `run://${name} is an input for other runs until ${formatTime(keptUntil)}`;
      printFields(out, [
        ["paid", `${formatCost(paid, token)} to ${provider}`],
        ["reuse", result.files.length > 0 ? reuse : undefined],
      ]);
      const hasFailed = exitCodeOf(result.statement) !== 0;
      out.next(...(hasFailed ? [runCommand(args, options)] : []), `dekuper show ${name}`);
    },
  };
};
