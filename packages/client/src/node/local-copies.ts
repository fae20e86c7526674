/**
 * Lists, expires and deletes the checkpoints, inputs and logs that this machine stores for runs. A local checkpoint may be
 * the only one left, so only the user deletes it. Copies that an active run needs are never deleted.
 */

import { basename } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import type { Account } from "../run/account.ts";
import { type ExpiringVolume, type ExpiryQuery, findExpiringVolumes } from "../run/expiring-volumes.ts";
import { COPY_RETENTION_SECONDS, endedAtOf, expireSecrets } from "../run/expiry.ts";
import { type RunRecord, runOf } from "../run/record.ts";
import { addressOf } from "../transport/signer.ts";
import {
  diskUsageOf,
  recordReminder,
  removeCopy,
  type StoredCopy,
  storedCopies,
  wasReminded,
} from "./host/copy-folders.ts";
import { recordsOfCopies } from "./host/copy-records.ts";

/** What this machine stores for one run outside its result folder: checkpoints, inputs and logs. */
export interface LocalCopy {
  /** The run's id, or the folder's name if the run has no record. */
  readonly id: string;
  /** The run's name, or null if its record is missing or unreadable. */
  readonly name: string | null;
  /** `in-use`: the run is active, or an active run depends on it. `done`: the run succeeded and its result is downloaded. */
  readonly state: "in-use" | "done" | "unfinished" | "unknown";
  /** True if a checkpoint is included. Once the provider has deleted the run, this is the checkpoint's only copy. */
  readonly hasCheckpoint: boolean;
  readonly bytes: number;
  /** The Unix time at which the copy expires, or null if it does not, as with a checkpoint. */
  readonly keptUntil: number | null;
  readonly paths: readonly string[];
}

interface ClassifiedCopy extends Omit<LocalCopy, "bytes"> {
  readonly paths: StoredCopy["paths"];
  /** When all but its checkpoint expires, in Unix time. */
  readonly expiresAt: number;
}

/** Manages the copies of runs in a market's state folder. Every method works on a full disk. */
export class LocalCopies {
  readonly #account: Account;
  readonly #folder: string;

  /** @internal */
  constructor(account: Account, folder: string) {
    this.#account = account;
    this.#folder = folder;
  }

  /** Lists the copies, newest run first. */
  async list(): Promise<LocalCopy[]> {
    return withDiskUsage(await this.#judged(await this.#records()));
  }

  /**
   * Deletes the inputs and logs of runs that ended 30 days ago, and the secrets of those that ended a week ago. Checkpoints
   * stay. `tell` receives each of them once, after those 30 days, so that the user can be reminded of its size.
   */
  async expire(tell?: (copies: readonly LocalCopy[]) => unknown): Promise<void> {
    const account = this.#account;
    // The oldest checkpoints need nothing more, so a long history stays unread.
    const [records, now] = [await this.#records((path) => !wasReminded(path)), account.now()];
    const old = (await this.#judged(records)).filter(({ expiresAt }) => expiresAt <= now);
    for (const { paths, hasCheckpoint } of old)
      for (const path of hasCheckpoint ? paths.slice(1) : paths) await removeCopy(path);
    const due = old.filter(({ hasCheckpoint, paths }) => hasCheckpoint && !wasReminded(paths[0]));
    if (tell !== undefined && due.length > 0) {
      await tell(await withDiskUsage(due));
      for (const { paths } of due) recordReminder(paths[0], now);
    }
    const own = new Set(account.signers.map(addressOf));
    // Ignore errors, so that a full disk does not stop the user from freeing space.
    await expireSecrets(
      account,
      records.filter(({ consumer }) => own.has(consumer)),
    ).catch(() => undefined);
  }

  /** @internal Returns the volumes that will expire at their providers. This machine has no copy of those. */
  findExpiringVolumes(query?: ExpiryQuery): Promise<ExpiringVolume[]> {
    return findExpiringVolumes(this.#account, query);
  }

  /** Deletes copies immediately, even if no other copy exists. Throws `WRONG_STATE` and deletes nothing if any is in use. */
  async clear(copies: readonly Pick<LocalCopy, "id">[]): Promise<void> {
    const ids = new Set(copies.map(({ id }) => id));
    const chosen = (await this.#judged(await this.#records())).filter(({ id }) => ids.has(id));
    const used = chosen.find(({ state }) => state === "in-use");
    if (used !== undefined)
      throw new DekuperError(
        "WRONG_STATE",
        `The copies of ${used.name} are in use, so nothing was deleted.`,
        {
          hint: "Without them, a run could not outlive its provider. Wait for its end, or stop it.",
        },
      );
    for (const { paths } of chosen) for (const path of paths) await removeCopy(path);
  }

  /** Returns the records of all keys. Open runs come first, so that shared files are assigned to a run that still needs them. */
  async #records(isWanted?: (path: string) => boolean): Promise<RunRecord[]> {
    const records = await recordsOfCopies(this.#folder, this.#account.host.store, isWanted);
    return records.sort(
      (one, other) => Number(!other.isClosed) - Number(!one.isClosed) || other.createdAt - one.createdAt,
    );
  }

  async #judged(records: readonly RunRecord[]): Promise<ClassifiedCopy[]> {
    const account = this.#account;
    const isLive = async (record: RunRecord) => (await endedAtOf(account, record)) === undefined;
    const resuming = Map.groupBy(records, ({ resumes }) => resumes);
    const sharing = Map.groupBy(
      records.filter(({ isClosed, task }) => !isClosed && task?.inputs),
      ({ task }) => task?.inputs,
    );
    const judge = async (stored: StoredCopy): Promise<ClassifiedCopy> => {
      const { record, paths, hasCheckpoint, changedAt } = stored;
      const kept = { paths, hasCheckpoint, keptUntil: null, expiresAt: Number.POSITIVE_INFINITY };
      if (record === undefined) return { ...kept, id: basename(paths[0]), name: null, state: "unknown" };
      const { name, round, run, task, end, isDelivered } = record;
      const taskId = runOf(record)?.taskId ?? record.id;
      const id = round === undefined && run?.spec.keep === undefined ? taskId : `${taskId}-${round ?? 1}`;
      const users = [
        ...(resuming.get(record.id) ?? []),
        ...(sharing.get(task?.inputs) ?? []).filter((other) => other !== record),
      ];
      const endedAt = await endedAtOf(account, record);
      if (endedAt === undefined || (await Promise.all(users.map(isLive))).includes(true))
        return { ...kept, id, name, state: "in-use" };
      const state = end?.kind === "succeeded" && isDelivered ? "done" : "unfinished";
      const expiresAt = (endedAt || changedAt) + COPY_RETENTION_SECONDS;
      return { ...kept, id, name, state, expiresAt, keptUntil: hasCheckpoint ? null : expiresAt };
    };
    return Promise.all((await storedCopies(this.#folder, records)).map(judge));
  }
}

const withDiskUsage = (copies: readonly ClassifiedCopy[]): Promise<LocalCopy[]> =>
  Promise.all(copies.map(async ({ expiresAt: _, ...copy }) => ({ ...copy, bytes: await diskUsageOf(copy) })));
