import type { RunRecord } from "@dekuper/client/internal/storage";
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
  const record = await findRecord(context, text);
  if (record?.log === undefined)
    throw new DekuperError("NOT_FOUND", "This machine has no supervisor's log of the run.", {
      hint: "Ask the machine that launched it. Releases up to 0.4.0 keep no such log.",
    });
  const { name, log } = record;
  const taskId = record.run?.taskId ?? record.id;
  const entries = log.slice(Math.max(0, log.length - tail));
  return {
    json: { taskId, name, entries },
    print: (out) => {
      for (const { at, message } of entries)
        out.line(`${out.dim(new Date(at * 1000).toISOString().replace(/\.\d+/, ""))} ${message}`);
    },
  };
}

/** Falls back on this machine's records, because the log must be readable while the RPC is down. */
async function findRecord(context: CommandContext, text: string): Promise<RunRecord | undefined> {
  try {
    return (await findRun(await context.session(), text)).record;
  } catch (error) {
    if (!isDekuperError(error, "RPC_UNAVAILABLE")) throw error;
    const isMeant = ({ id, name, run }: RunRecord): boolean =>
      text === "" ||
      name === text ||
      (text.startsWith("0x") && [id, ...(run?.orders ?? [])].some((one) => one.startsWith(text)));
    const record = (await (await context.dekuper()).account.records()).find(isMeant);
    if (record === undefined) throw error;
    context.out.warn(
      `The chain does not answer. This is the newest matching run on this machine, ${record.id.slice(0, 10)}.`,
    );
    return record;
  }
}
