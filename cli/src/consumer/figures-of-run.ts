import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { RunOverview } from "@dekuper/client";
import { earlierLogs } from "@dekuper/client/node/internal";
import { isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { type Figures, readFigures } from "../output/figures.ts";
import type { Session } from "../session.ts";

/** Set by the Python package while it waits for a run. It asks every few seconds, which must not download the log each time. */
const POLLING = "DEKUPER_POLLING";

/** Finds a run's curves in this machine's copy of its output, and in its log. `isReachable`: its first provider answers. */
export async function figuresOfRun(
  context: CommandContext,
  session: Session,
  run: RunOverview,
  wanted: readonly string[],
  isReachable: boolean,
): Promise<Figures> {
  const { folder, isDelivered } = run.record ?? {};
  // A metric that the user names is worth waiting for a slow provider.
  const isWorthIt = isReachable || (wanted.length > 0 && run.isActive);
  const asks = isWorthIt && !isDelivered && context.env[POLLING] === undefined;
  const readLog = asks ? () => logAtProvider(context, session, run) : undefined;
  return readFigures(folder && join(folder, "output"), { wanted, readLog });
}

/** Reads what the first worker has written so far, also before a move. */
async function logAtProvider(
  { out, progress, signal }: CommandContext,
  { links, dekuper: { folder } }: Session,
  { record, leases }: RunOverview,
): Promise<string> {
  const earlier = record?.run ? await earlierLogs({ links, folder }, record.run, signal) : [];
  const texts = await Promise.all(
    earlier.filter(({ rank }) => rank === 0).map(({ path }) => readFile(path, "utf8")),
  );
  const pieces: Uint8Array[] = [];
  try {
    for (const { node, taskId, index } of leases.slice(0, 1))
      for await (const { bytes } of links.logs(
        node,
        { taskId, index, rank: 0, offset: 0, follow: false },
        signal,
      ))
        pieces.push(bytes);
  } catch (error) {
    if (signal.aborted || !isDekuperError(error)) throw error;
    progress.clear();
    out.warn(`The curves lack what is in the log: ${error.message}`);
  }
  // The last line may end in the middle of a number.
  const text = Buffer.concat(pieces).toString("utf8");
  return [...texts, text.slice(0, Math.max(0, text.lastIndexOf("\n"), text.lastIndexOf("\r")))].join("\n");
}
