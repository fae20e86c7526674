import { globSync } from "node:fs";
import { join } from "node:path";
import type { RecordFormat } from "@dekuper/client";
import { tryReadRecord, writeRecord } from "@dekuper/client/node";
import type { Outcome } from "@dekuper/protocol";
import type { Hex } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../processes.ts";
import type { Session } from "../session.ts";

/** This machine's record of following a run. */
export interface Keeping {
  /** Absolute path for the result. Empty if this machine does not want it. */
  readonly folder: string;
  /** True if the run is not to go on: its result has been downloaded, or the user has stopped it. */
  readonly isSettled: boolean;
  /** How the command ended, if this machine has the result. */
  readonly outcome?: Outcome | undefined;
  /** Unix time until which its machine waits for another run, if this machine has the result. */
  readonly keepsUntil?: number | undefined;
  /** The process that follows the run. */
  readonly follower?: ProcessIdentity | undefined;
  /** What the follower prints, if it runs in the background. */
  readonly logFile?: string | undefined;
}

const KEEPING: RecordFormat<Keeping> = {
  name: "record of a followed run",
  version: 1,
  fields: {
    folder: "string",
    isSettled: "boolean",
    outcome: "string?",
    keepsUntil: "number?",
    follower: "object?",
    logFile: "string?",
  },
};

/** Where the records of runs lie, a file each. */
export const keepingFolder = (session: Pick<Session, "folder">) => join(session.folder, "kept");

const fileOf = (session: Session, taskId: Hex) => join(keepingFolder(session), `${taskId}.json`);

export function keep(session: Session, taskId: Hex, keeping: Keeping): void {
  writeRecord(KEEPING, fileOf(session, taskId), keeping);
}

/** Undefined: this machine never followed the run. */
export function keepingOf(session: Session, taskId: Hex): Keeping | undefined {
  return tryReadRecord(KEEPING, fileOf(session, taskId), session.onUnreadable);
}

/** `keepingOf` before a hire. Throws `VERSION_UNSUPPORTED` for a newer record, which may name a follower or a missing result. */
export function requireKeeping(session: Session, taskId: Hex): Keeping | undefined {
  return tryReadRecord(KEEPING, fileOf(session, taskId), (error) => {
    if (error.code === "VERSION_UNSUPPORTED") throw error;
    session.onUnreadable?.(error);
  });
}

/** The background processes that follow runs of one deployment: see `runsFolder`. */
export function backgroundIn(folder: string): readonly ProcessIdentity[] {
  return globSync("kept/*.json", { cwd: folder }).flatMap((file) => {
    const { follower, logFile } = tryReadRecord(KEEPING, join(folder, file)) ?? {};
    return follower === undefined || logFile === undefined ? [] : [follower];
  });
}

/** Notes that this process follows a run and brings its result into `folder`. */
export function keepHere(
  session: Session,
  taskId: Hex,
  { folder, logFile }: Pick<Keeping, "folder" | "logFile">,
) {
  keep(session, taskId, { folder, isSettled: false, follower: identify(process.pid), logFile });
}

/** The id of another process that follows the run now. */
export function followerOf(keeping: Keeping | undefined): number | undefined {
  const follower = keeping?.follower;
  return follower !== undefined && follower.pid !== process.pid && isAlive(follower)
    ? follower.pid
    : undefined;
}
