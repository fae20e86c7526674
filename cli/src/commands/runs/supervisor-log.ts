import type { LocalRun } from "@dekuper/client/internal/runs";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { findRun } from "../../runs/find-run.ts";

/** Handles `dekuper logs --supervisor`: prints the last `tail` of a run's decisions and errors. */
export async function supervisorLog(
  context: CommandContext,
  text: string,
  tail: number,
): Promise<CommandResult> {
  const run = await findLocalRun(context, text);
  const log = run && (await (await context.dekuper()).local.supervisorLogOf(run.id));
  if (run === undefined || log === undefined)
    throw new DekuperError("NOT_FOUND", "This machine has no supervisor's log of the run.", {
      hint: "Ask the machine that launched it.",
    });
  const { name } = run;
  const taskId = run.launched?.taskId ?? run.id;
  const entries = log.slice(Math.max(0, log.length - tail));
  return {
    json: { taskId, name, entries },
    print: (out) => {
      for (const { at, message } of entries)
        out.line(`${out.dim(new Date(at * 1000).toISOString().replace(/\.\d+/, ""))} ${message}`);
    },
  };
}

/** Falls back on what this machine knows, because the log must be readable while the RPC is down. */
async function findLocalRun(context: CommandContext, text: string): Promise<LocalRun | undefined> {
  try {
    return (await findRun(await context.session(), text)).local;
  } catch (error) {
    if (!isDekuperError(error, "RPC_UNAVAILABLE")) throw error;
    const isMeant = ({ id, name, launched }: LocalRun): boolean =>
      text === "" ||
      name === text ||
      (text.startsWith("0x") && [id, ...(launched?.orders ?? [])].some((one) => one.startsWith(text)));
    const run = (await (await context.dekuper()).local.list()).find(isMeant);
    if (run === undefined) throw error;
    context.out.warn(
      `The chain does not answer. This is the newest matching run on this machine, ${run.id.slice(0, 10)}.`,
    );
    return run;
  }
}
