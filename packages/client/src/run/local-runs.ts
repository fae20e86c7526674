import { isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { VolumeName } from "../model/volume-keys.ts";
import type { Account } from "./account.ts";
import { hasWorkLeft } from "./attention.ts";
import { findRunByNameOrId } from "./find-run.ts";
import type { LockHolder } from "./host.ts";
import { type LocalRun, localRunOf } from "./local-run.ts";
import { assignResultFolder } from "./observer.ts";
import { type InternalOverview, offlineOverviewOf, type RunOverview } from "./overview.ts";
import { answersToNameIn, preferProject } from "./projects.ts";
import { isOpenRequest, type Origin, type RunRecord } from "./record.ts";
import { awaitsCollection, findResultsToCollect } from "./unfetched.ts";
import { recordVolumeRemoval } from "./volume-records.ts";

/** The runs that this machine knows. Only `resultsToCollect` needs the chain, so a stop and a supervisor work while it is down. */
export class LocalRuns {
  readonly #account: Account;

  constructor(account: Account) {
    this.#account = account;
  }

  /** Returns the runs of all the account's keys, newest first. */
  async list(): Promise<LocalRun[]> {
    return (await this.#account.records()).filter(({ deletion }) => !deletion).map(localRunOf);
  }

  async find(id: Hex): Promise<LocalRun | undefined> {
    const record = await this.#account.host.store.load(id);
    return record && localRunOf(record);
  }

  /** Returns the newest run of this name and project that has been ordered. */
  async newestOrdered(name: string, project: string | undefined): Promise<LocalRun | undefined> {
    const isMeant = (one: Pick<RunRecord, "name" | "origin">): boolean =>
      one.name === name && one.origin.project === project;
    const recent = await this.#account.recent((heads) =>
      heads.filter((head) => head.taskId && isMeant(head)).slice(0, 1),
    );
    const newest = recent.find((record) => record.run && isMeant(record));
    return newest && localRunOf(newest);
  }

  /** Finds a run by its name or id. It considers only active runs: a later run may have taken the machine of an ended one. */
  async findRunning(text: string, includesOthers?: boolean): Promise<RunOverview | undefined> {
    const account = this.#account;
    const runs = (await account.records())
      .map((record) => offlineOverviewOf(account.access(record.consumer).key, record, account.now()))
      .filter(({ state }) => state === "running");
    try {
      return findRunByNameOrId(runs, text, undefined, { ...account.host.here?.(), includesOthers });
    } catch (error) {
      if (isDekuperError(error, "NOT_FOUND")) return undefined;
      throw error;
    }
  }

  /** Returns the runs that have not ended, and that these names or ids mean beyond doubt. Without `texts`, it returns them all. */
  async findUnfinished(texts: readonly string[]): Promise<LocalRun[]> {
    const here: Origin = this.#account.host.here?.() ?? {};
    const records = await this.#account.recent((heads) =>
      texts.flatMap((text) =>
        [text, `${text}-1`].flatMap(
          (wanted) => heads.find(({ name, origin }) => name === wanted && origin.root === here.root) ?? [],
        ),
      ),
    );
    const open = records.filter(({ phase }) => phase !== "ended");
    // If this project's run has ended, its name still does not mean another project's.
    const openOfProject = (isMeant: (record: RunRecord) => boolean): RunRecord[] =>
      preferProject(
        records
          .filter((record) => isMeant(record) && answersToNameIn(record, here))
          .map((record) => ({ record })),
        here,
      ).flatMap(({ record }) => (open.includes(record) ? record : []));
    const meantBy = (text: string): RunRecord[] => {
      const called = openOfProject(({ name }) => name === text);
      const own =
        called.length === 1 ? called : called.filter(({ origin }) => origin.project === here.startedIn);
      if (own.length === 1) return own;
      const isId = (id = "") => /^0x[0-9a-f]{8}/i.test(text) && id.startsWith(text.toLowerCase());
      return [
        ...open.filter(({ id, run }) => isId(id) || isId(run?.taskId)),
        ...openOfProject(({ trial }) => trial?.sweep === text),
      ];
    };
    return (texts.length === 0 ? open : texts.flatMap(meantBy)).map(localRunOf);
  }

  /** Returns the runs that need a supervisor, and have none. */
  async unsupervised(): Promise<LocalRun[]> {
    const { locks } = this.#account.host;
    const found: LocalRun[] = [];
    for (const record of await this.#account.recent())
      if (hasWorkLeft(record) && !(await locks.supervisorOf(record))) found.push(localRunOf(record));
    return found;
  }

  /** Returns the runs whose results the next supervisor on this machine downloads without being asked. */
  async resultsToCollect(): Promise<LocalRun[]> {
    return (await findResultsToCollect(this.#account)).map(localRunOf);
  }

  /**
   * `isCovered` means that the run has a supervisor, or needs none. Even a covered run `needsProcess` on this machine, to
   * download its result or to deliver a request to its controller.
   */
  async supervisionOf(id: Hex): Promise<{
    readonly holder: LockHolder | undefined;
    readonly isCovered: boolean;
    readonly needsProcess: boolean;
  }> {
    const record = await this.#account.load(id);
    const holder = await this.#account.host.locks.supervisorOf(record);
    const isCovered = holder !== undefined || !hasWorkLeft(record);
    const hasRequest = holder?.isController === true && record.wishes.some(isOpenRequest);
    return { holder, isCovered, needsProcess: !isCovered || hasRequest || awaitsCollection(record) };
  }

  /** Gives the runs that have no folder of their own one in the working directory, which a background supervisor does not share. */
  async assignFolders(ids: readonly Hex[]): Promise<void> {
    for (const id of ids) {
      const record = await this.#account.load(id);
      if (record.terms !== undefined && record.origin.startedIn !== undefined) continue;
      // On a full disk, the supervisor says that it cannot store the result.
      await Promise.resolve(assignResultFolder(this.#account, record)).catch(() => undefined);
    }
  }

  /** Tells whether a run's machine is to be kept after its end. */
  async keepsMachine(id: Hex): Promise<boolean> {
    const { task, run } = await this.#account.load(id);
    return (task ?? run)?.spec.keep !== undefined;
  }

  /** Returns the lease of the machine that is kept after a run, and the run's sequence number there. */
  async keptMachineOf(id: Hex) {
    const { phase, warmUntil = 0, consumer, run, round = 1 } = await this.#account.load(id);
    const [lease] = run?.leases ?? [];
    return phase === "warm" && warmUntil > this.#account.now() && lease
      ? { consumer, lease, round }
      : undefined;
  }

  /** Returns the decisions and errors of a run's supervisors, oldest first, with Unix times. */
  async supervisorLogOf(
    id: Hex,
  ): Promise<readonly { readonly at: number; readonly message: string }[] | undefined> {
    return (await this.#account.load(id)).log;
  }

  /** Throws if the disk is full, or if a newer release has stored the run with this id. */
  async requireWritable(id?: Hex): Promise<void> {
    if (id === undefined) (await this.#account.host.locks.take("room"))();
    else await this.#account.update(id, (record) => ({ ...record }));
  }

  /** Notes that the user has removed these volumes, so that the next launch starts them empty without a question. */
  forgetVolumes(removed: readonly VolumeName[]): Promise<void> {
    return recordVolumeRemoval(this.#account, removed);
  }
}

/** Returns the other active runs that a run's name means in its project. */
export const activeNamesakesOf = (
  run: InternalOverview,
  listed: readonly InternalOverview[],
): RunOverview[] =>
  preferProject(
    listed.filter(({ name }) => name === run.name),
    run.record?.origin,
  ).filter(({ id, isActive }) => isActive && id !== run.id);
