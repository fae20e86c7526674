import { setTimeout as sleep } from "node:timers/promises";
import type { RunRecord } from "@dekuper/client/internal";
import type { Hex } from "viem";
import type { CommandContext } from "../context.ts";
import { toDekuperError } from "../output/errors.ts";
import type { Handler } from "../run.ts";
import { needsSupervisor } from "../running/background.ts";
import { idOf } from "../running/find-run.ts";

/** Time between two looks at the records, in milliseconds. */
const POLL_INTERVAL_MS = 2_000;
/** Time before a run is taken up once more, in milliseconds. */
const RETRY_DELAY_MS = 60_000;

/** `dekuper supervise`: takes up each run of this machine that has no supervisor, until it is ended. It submits none. */
export const supervise: Handler = async (context) => {
  const { out, signal } = context;
  const { account, folder } = await context.dekuper();
  const taken = new Map<Hex, Promise<unknown>>();
  const rest = (ms: number) => sleep(ms, undefined, { signal }).catch(() => undefined);
  out.tell(`Supervising the runs in ${folder}.`);
  // A run counts at the second look, because the command that has just recorded it is about to claim it.
  for (let seen = new Set<Hex>(); !signal.aborted; await rest(POLL_INTERVAL_MS)) {
    const orphans: RunRecord[] = [];
    for (const record of await account.recent())
      if (
        !taken.has(record.id) &&
        needsSupervisor(record) &&
        !(await account.host.locks.supervisorOf(record))
      )
        orphans.push(record);
    for (const record of orphans.filter(({ id }) => seen.has(id))) {
      const done = takeUp(context, record).then(() => rest(RETRY_DELAY_MS));
      taken.set(
        record.id,
        done.then(() => taken.delete(record.id)),
      );
    }
    seen = new Set(orphans.map(({ id }) => id));
  }
  await Promise.all(taken.values());
  return { json: {}, print: () => out.tell("Stopped. The runs continue.") };
};

/** Supervises a run to its end. The task's log stays out of this one, which many runs share. */
async function takeUp(context: CommandContext, record: RunRecord): Promise<void> {
  const { out, signal } = context;
  const say = (words: string) => out.tell(`${record.name} ${idOf(record)}: ${words}`);
  const run = (await context.dekuper()).handle(record.id, { signal, by: "command" });
  say("taken up.");
  try {
    const {
      end,
      run: { record: last },
    } = await run.result();
    say(`${end.words}${last?.isDelivered ? ` Its result is in ${last.folder}.` : ""}`);
  } catch (error) {
    if (!signal.aborted) say(toDekuperError(error).message);
  } finally {
    await run.release();
  }
}
