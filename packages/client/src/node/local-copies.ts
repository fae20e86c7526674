/**
 * Lists, expires and deletes the checkpoints, inputs and logs that this machine stores for runs. A local checkpoint may be
 * the only one left, so it never expires before the user has been warned. Copies that an active run needs are never
 * deleted.
 */

import { basename } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import type { Account } from "../run/account.ts";
import { endedAtOf, expireSecrets, expiryOf } from "../run/expiry.ts";
import type { LocalRun } from "../run/local-run.ts";
import { type RunRecord, runOf } from "../run/record.ts";
import { addressOf } from "../transport/signer.ts";
import {
  diskUsageOf,
  recordExpiryWarning,
  removeCopy,
  type StoredCopy,
  storedCopies,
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
  /** True if a later run has resumed from this checkpoint and has saved or succeeded, so that it holds no unfinished work. */
  readonly isContinued?: boolean;
  readonly bytes: number;
  /** The Unix time at which the copy expires, or null if it does not. */
  readonly keptUntil: number | null;
  readonly paths: readonly string[];
}

interface ClassifiedCopy extends Omit<LocalCopy, "bytes"> {
  readonly stored: StoredCopy;
  readonly mustTell: boolean;
}

/** A success that has saved nothing else has its model only in the checkpoint, which therefore never expires. */
const isOnlyProduct = ({ end, saved }: RunRecord): boolean =>
  end?.kind === "succeeded" && saved?.hasCheckpoint === true && !saved.hasFiles;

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
   * Deletes expired copies, and the secrets of runs that ended a week ago. `tell` receives each checkpoint that is about
   * to expire, once, and must warn the user. A checkpoint is retained for at least 7 days after that warning, and
   * indefinitely without one.
   */
  async expire(tell?: (copies: readonly LocalCopy[]) => unknown): Promise<void> {
    const account = this.#account;
    const [records, now] = [await this.#records(), account.now()];
    const all = await this.#judged(records);
    for (const { keptUntil, paths } of all)
      if (keptUntil !== null && keptUntil <= now) for (const path of paths) await removeCopy(path);
    const due = all.filter(({ mustTell }) => mustTell);
    if (tell !== undefined && due.length > 0) {
      await tell(await withDiskUsage(due));
      for (const { stored } of due) recordExpiryWarning(stored, now);
    }
    const own = new Set(account.signers.map(addressOf));
    // Ignore errors, so that a full disk does not stop the user from freeing space.
    await expireSecrets(
      account,
      records.filter(({ consumer }) => own.has(consumer)),
    ).catch(() => undefined);
  }

  /**
   * @internal Returns the Unix time until which the checkpoint of a run that has succeeded is kept, null if it stays, or undefined if it has none
   * here. The caller must tell the user, because the checkpoint can then expire.
   */
  async announceRetention({ id }: Pick<LocalRun, "id">): Promise<number | null | undefined> {
    const record = await this.#account.load(id);
    const { end, isDelivered, saved } = record;
    if (end?.kind !== "succeeded" || !isDelivered || !saved?.hasCheckpoint) return undefined;
    const stored = (await storedCopies(this.#folder, [record])).find((one) => one.record === record);
    if (!stored?.hasCheckpoint) return undefined;
    if (isOnlyProduct(record)) return null;
    const now = this.#account.now();
    const { keptUntil, mustTell } = expiryOf({ ...stored, endedAt: end.at, isDone: true }, now);
    if (mustTell) recordExpiryWarning(stored, now);
    return keptUntil;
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
  async #records(): Promise<RunRecord[]> {
    const records = await recordsOfCopies(this.#folder, this.#account.host.store);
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
      const { record, paths, hasCheckpoint, changedAt, toldAt } = stored;
      const kept = { stored, paths, hasCheckpoint, keptUntil: null, mustTell: false };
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
      const isDone = end?.kind === "succeeded" && isDelivered === true;
      const expiry = expiryOf(
        { endedAt: endedAt || changedAt, isDone, hasCheckpoint, toldAt },
        account.now(),
      );
      const isContinued = users.some(
        (other) =>
          other.resumes === record.id && (other.end?.kind === "succeeded" || other.saved?.hasCheckpoint),
      );
      return {
        ...kept,
        ...(hasCheckpoint && isOnlyProduct(record) ? {} : expiry),
        id,
        name,
        state: isDone ? "done" : "unfinished",
        ...(isContinued && { isContinued }),
      };
    };
    return Promise.all((await storedCopies(this.#folder, records)).map(judge));
  }
}

const withDiskUsage = (copies: readonly ClassifiedCopy[]): Promise<LocalCopy[]> =>
  Promise.all(
    copies.map(async ({ stored, mustTell: _, ...copy }) => ({ ...copy, bytes: await diskUsageOf(stored) })),
  );
