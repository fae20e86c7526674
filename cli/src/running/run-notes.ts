import { join } from "node:path";
import { isUnreadable, type RecordFormat } from "@dekuper/client";
import { tryReadRecord, writeRecord } from "@dekuper/client/node";
import type { EndReason } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Session } from "../session.ts";

/** What only this machine knows about a run. Runs of release 0.1.0 have no `file` and no `project`. */
export interface RunNotes {
  /** Absolute path of the task file. */
  readonly file?: string | undefined;
  /** The folder of the task file, without symbolic links. */
  readonly project?: string | undefined;
  /** The folder in which the user was. */
  readonly startedIn?: string | undefined;
  /** Why the run was stopped, and by whom. */
  readonly ended?: EndReason | undefined;
  /** True once this machine has stopped the run's clock. The chain shows it as running until its first minute is paid. */
  readonly isStopped?: boolean | undefined;
}

const NOTES: RecordFormat<RunNotes> = {
  name: "notes on a run",
  version: 1,
  fields: {
    file: "string?",
    project: "string?",
    startedIn: "string?",
    ended: "object?",
    isStopped: "boolean?",
  },
};

type Folder = Pick<Session, "folder" | "onUnreadable">;

const fileOf = (session: Folder, taskId: Hex) => join(session.folder, "notes", `${taskId}.json`);

export function notesOf(session: Folder, taskId: Hex): RunNotes {
  return tryReadRecord(NOTES, fileOf(session, taskId), session.onUnreadable) ?? {};
}

/** Adds to the notes of a run. */
export function noteRun(session: Folder, taskId: Hex, more: RunNotes): void {
  unlessNewer(session, () =>
    writeRecord(NOTES, fileOf(session, taskId), { ...notesOf(session, taskId), ...more }),
  );
}

/** Writes a record that a command can do without. One of a newer release stays as it is, and the user hears of it. */
export function unlessNewer(session: Folder, write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    session.onUnreadable?.(error);
  }
}

/** Returns why a run was stopped, if this machine stopped it or has heard of it. */
export function keptEndOf(session: Folder, taskId: Hex): EndReason | undefined {
  return notesOf(session, taskId).ended;
}

/** Returns why a run ended: what its node says, else what this machine knows. Keeps the former, because nodes forget runs. */
export function learnEnd(session: Folder, taskId: Hex, told: EndReason | undefined): EndReason | undefined {
  if (told !== undefined) noteRun(session, taskId, { ended: told });
  return told ?? keptEndOf(session, taskId);
}
