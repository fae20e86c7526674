import { DekuperError, type EndReason, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { AllowanceAccess, Allowances } from "../account/allowances.ts";
import type { Signer } from "../transport/signer.ts";
import { Account } from "./account.ts";
import type { AccountView } from "./account-view.ts";
import { admit, propose } from "./admission.ts";
import { type DeleteOptions, type DeletionReport, deleteRuns } from "./deletion/delete-runs.ts";
import { type PendingDeletion, sendDeletions } from "./deletion/requests.ts";
import { type DeletionTarget, describeLoss, findTargets, type RunFinder } from "./deletion/targets.ts";
import { deletedRunError } from "./deletion/tombstone.ts";
import { findRunByNameOrId } from "./find-run.ts";
import { isGroup, pickRunOrGroup, type RunGroup, singleRunNeededError } from "./groups/group.ts";
import { type GroupStopOptions, stopGroup, stopGroupsWith } from "./groups/stop-group.ts";
import { stopMany } from "./groups/stop-many.ts";
import type { GroupSummary } from "./groups/summary.ts";
import { withCurrentTrust } from "./health/current-trust.ts";
import type { Host } from "./host.ts";
import { LocalRuns } from "./local-runs.ts";
import { type InternalOverview, overviewOf, type RunOverview } from "./overview.ts";
import type { Proposal } from "./proposal.ts";
import { RunReader } from "./read/reader.ts";
import type { Origin } from "./record.ts";
import { GroupHandle } from "./roles/group-handle.ts";
import { RunHandle } from "./run-handle.ts";
import { findNewestSavedWork, projectRunsNamed } from "./saved-work.ts";
import type { RunSelection } from "./selection.ts";
import { isMachineGone } from "./starting-point.ts";
import { type RunOptions, reportMessage, type Submission } from "./submission.ts";
import { findUnfetchedResults, type UnfetchedResult } from "./unfetched.ts";

interface FindOptions {
  readonly among?: Parameters<typeof findRunByNameOrId>[2];
  readonly runs?: readonly RunOverview[] | undefined;
  /** @internal Lets a derived name mean another project's run, if this project has none. */
  readonly includesOthers?: boolean | undefined;
}

/**
 * Launches, lists and attaches to an account's runs on one market. Get an instance from `connect`. The CLI and the web app
 * use this class too.
 *
 * @example
 * const dekuper = await connect({ network: "network.json", key: "key" });
 * for (const { name, phase } of await dekuper.list()) console.log(name, phase);
 * await dekuper.close();
 */
export class Dekuper {
  /** @internal */
  readonly account: AccountView;
  /** @internal */
  protected readonly fullAccount: Account;
  /** @internal */
  readonly local: LocalRuns;
  readonly #handles = new Set<RunHandle>();

  /** `signers` are the account's keys, starting with the current one. */
  constructor(host: Host, signers: readonly [Signer, ...Signer[]], allowances?: AllowanceAccess) {
    this.fullAccount = new Account(host, signers, allowances);
    this.account = this.fullAccount;
    this.local = new LocalRuns(this.fullAccount);
  }

  /** Keys with balances of their own, which this account gives to people and programs. */
  get allowances(): Allowances {
    const { allowances } = this.fullAccount;
    if (allowances !== undefined) return allowances;
    throw new DekuperError("INTERNAL", "This host cannot act for allowances.");
  }

  /** Returns the providers and the price that a task would get, without ordering it. A group has a submission for each member. */
  async propose(
    submission: Submission | readonly Submission[],
    options: RunOptions = {},
    trials = 1,
  ): Promise<Proposal> {
    await this.fullAccount.check();
    return propose(this.fullAccount, [submission].flat(), options, trials);
  }

  /** Records one task or the trials of a sweep, and returns without ordering them. Each run's supervisor sends its order. */
  async submit(submissions: readonly Submission[], options: RunOptions = {}): Promise<RunHandle[]> {
    this.expectTask();
    await this.fullAccount.check();
    return (await admit(this.fullAccount, submissions, options)).map((run) => this.#own(run));
  }

  /**
   * Submits one task or its replicas, and returns once it has a provider. With `wait`, it also returns once the run is waiting for a
   * provider. With `managed`, it returns once the controller is running.
   */
  async start(
    submission: Submission | readonly Submission[],
    options: RunOptions & { onSubmitted?(run: RunHandle): void } = {},
  ): Promise<RunHandle> {
    const [run] = (await this.submit([submission].flat(), options)) as [RunHandle];
    options.onSubmitted?.(run);
    const machine = run.admission.proposal?.warm?.run.local;
    try {
      if (run.admission.isNew) await run.start();
      return run;
    } catch (error) {
      if (machine === undefined || !isMachineGone(error)) throw error;
      await this.fullAccount.update(machine.id, (record) => ({ ...record, warmUntil: undefined }));
      await reportMessage(options, "The machine is no longer kept.");
      return this.start(submission, options);
    }
  }

  /** Returns the runs of all the account's keys and allowances, newest first, whichever machine ordered them. */
  list(): Promise<RunOverview[]> {
    return this.listSelected(undefined);
  }

  /** @internal Like `list`, but ended runs outside the selection may be missing. */
  async listSelected(selection: RunSelection | undefined): Promise<RunOverview[]> {
    await this.fullAccount.check();
    const runs = (await this.fullAccount.listAll(selection)).filter(({ isListed }) => isListed);
    return Promise.all(runs.map((run) => withCurrentTrust(this.fullAccount, run)));
  }

  /** @internal Sums up each sweep and list, newest first, without reading its finished members. */
  async listGroups(): Promise<GroupSummary[]> {
    await this.fullAccount.check();
    return this.fullAccount.listGroups();
  }

  /**
   * Finds a run by its name or a prefix of its id. A name that comes from a script means a run of the working directory's
   * project. A full id also finds the runs of other accounts. For a sweep, use `findGroup`.
   */
  async find(text: string, options: FindOptions = {}): Promise<RunOverview> {
    const found = await this.findRunOrGroup(text, options);
    if (isGroup(found)) throw singleRunNeededError(found);
    return found;
  }

  /** @internal Like `find`, but a name may mean a group. */
  async findRunOrGroup(
    text: string,
    { among, runs, includesOthers }: FindOptions = {},
  ): Promise<RunOverview | RunGroup> {
    const account = this.fullAccount;
    await account.check();
    try {
      const pick = (listed: readonly RunOverview[]) =>
        pickRunOrGroup(listed, text, (candidates, isCalled) =>
          findRunByNameOrId(candidates, text, among, { ...account.host.here?.(), includesOthers }, isCalled),
        );
      return pick(runs ?? (await account.listAll({ texts: [text] })));
    } catch (error) {
      const isUnknown = isDekuperError(error, "NOT_FOUND") && !error.details.isDeleted;
      if (!isUnknown || !/^0x[0-9a-f]{64}$/i.test(text)) throw error;
      const { key, market } = account.access();
      return overviewOf({ key, tasks: [await market.run(text.toLowerCase() as Hex)] }, account.now());
    }
  }

  /** Finds the sweep, job array or task with roles that a name means. Throws `NOT_FOUND`. */
  async findGroup(name: string): Promise<RunGroup> {
    const found = await this.findRunOrGroup(name);
    if (isGroup(found)) return found;
    throw new DekuperError("NOT_FOUND", `${name} is a single run, and not a sweep.`, {
      details: { run: name },
    });
  }

  /**
   * Returns a handle for an existing run, even if another program or machine started it. Given the `id` of a handle, it
   * normally does not need to query the chain. The name of a task with roles gives the handle of the whole group.
   */
  async attach(run: string | RunOverview, options: RunOptions = {}): Promise<RunHandle> {
    const account = this.fullAccount;
    const record =
      typeof run === "string" && /^0x[0-9a-f]{64}$/.test(run)
        ? await account.host.store.load(run as Hex)
        : undefined;
    if (record?.deletion) throw deletedRunError(record.name, record.deletion);
    if (record !== undefined && record.run?.spec.keep === undefined) return this.open(record.id, options);
    const found = typeof run === "string" ? await this.findRunOrGroup(run) : run;
    if (!isGroup(found)) return this.#own(await RunHandle.of(account, found, options));
    if (found.lead === undefined) throw singleRunNeededError(found);
    return this.attachRoles(found, options);
  }

  /**
   * Deletes runs or groups that have ended, from this machine and from all their providers. Result folders stay. Throws
   * `WRONG_STATE` if one is active or an active run needs its files, and without `force`, `USAGE` if work would be lost or
   * another run could no longer be repeated.
   */
  async delete(
    targets: DeletionTarget | readonly DeletionTarget[],
    options: DeleteOptions & {
      /** @internal */
      readonly find?: RunFinder;
    } = {},
  ): Promise<DeletionReport> {
    const account = this.fullAccount;
    const { find = (text, runs) => this.findRunOrGroup(text, { runs }), signal } = options;
    await account.check();
    const runs = await findTargets(account, [targets].flat(), find, signal);
    // A handle that has launched a run supervises it until it is released, even if nobody waits for its result.
    const stopped = new Set(runs.flatMap(({ local }) => (local?.stopReason ? local.id : [])));
    await Promise.all([...this.#handles].filter(({ id }) => stopped.has(id)).map((run) => run.release()));
    return deleteRuns(account, runs, options);
  }

  /** Asks the providers again that have not confirmed a deletion, and returns those that still have not. */
  retryDeletions(
    options: {
      readonly signal?: AbortSignal | undefined;
      /** @internal Leaves out those that were asked a short while ago, and waits only briefly for the others. */
      readonly isBackground?: boolean;
    } = {},
  ): Promise<PendingDeletion[]> {
    return sendDeletions(this.fullAccount, options);
  }

  /** @internal Says what the user would lose by deleting these runs, if anything. */
  describeLoss(runs: readonly RunOverview[]): Promise<string | undefined> {
    return describeLoss(this.fullAccount, runs);
  }

  /** @internal Returns the runs of the account's own keys, including those that were never ordered or are deleted. */
  listOwn(): Promise<RunOverview[]> {
    return this.fullAccount.listOwn();
  }

  /** @internal Like `list`, but with the deleted runs, so that their costs add up to the account's payments. */
  async listBilled(): Promise<RunOverview[]> {
    await this.fullAccount.check();
    return (await this.fullAccount.listAll()).filter(({ isListed, record }) => isListed || record?.deletion);
  }

  /**
   * Stops a sweep or a list, and returns once its billing has ended. Its waiting members never start, whichever machine
   * supervises them.
   */
  async stopGroup(group: string | RunGroup, options: GroupStopOptions = {}): Promise<void> {
    await this.fullAccount.check();
    await stopGroup(
      this.fullAccount,
      typeof group === "string" ? await this.findGroup(group) : group,
      options,
    );
  }

  /** @internal Like `stopGroup`, but leaves it to `stopRuns` to stop the runs that have started or wait on this machine. */
  stopGroupsWith<Result>(
    groups: readonly RunGroup[],
    stopRuns: (runs: readonly RunOverview[]) => Promise<Result>,
    signal?: AbortSignal,
  ): Promise<Result> {
    return stopGroupsWith(this.fullAccount, groups, stopRuns, signal);
  }

  /** @internal Stops `runs` through `stopEach`, but cancels the waiting trials of a large sweep itself, and returns those. */
  stopMany(
    runs: readonly RunOverview[],
    why: EndReason,
    stopEach: (runs: readonly RunOverview[]) => Promise<void>,
  ): Promise<RunOverview[]> {
    return stopMany(this.fullAccount, runs, why, stopEach);
  }

  /** @internal Returns the handle of a task with roles. */
  attachRoles({ members }: RunGroup, options: RunOptions = {}): RunHandle {
    const records = members.flatMap(({ run }: { run: InternalOverview }) => run.record ?? []);
    return this.#own(GroupHandle.ofRecords(this.fullAccount, records, options));
  }

  /** @internal Returns the run of this name and project that `resume` would take its files from. It asks their providers. */
  async findRunWithSavedWork(
    name: string,
    origin: Origin,
    signal?: AbortSignal,
  ): Promise<RunOverview | undefined> {
    const account = this.fullAccount;
    await account.check();
    return (await findNewestSavedWork(account, projectRunsNamed(await account.list(), name, origin), signal))
      ?.from;
  }

  /** @internal Returns those of `runs` whose results are paid for, and still only at their providers. */
  findUnfetched(runs: readonly RunOverview[], signal?: AbortSignal): Promise<UnfetchedResult[]> {
    return findUnfetchedResults(this.fullAccount, runs, signal);
  }

  /** @internal Returns a reader for a listed run. Unlike `attach`, it does not query the chain again or store anything. */
  read(run: RunOverview, signal?: AbortSignal): RunReader {
    return new RunReader(this.fullAccount, run, signal);
  }

  /** @internal Announces a search for providers, so that it can share a round trip with the market check. */
  expectTask(): void {
    this.fullAccount.signers[0].market.expectSearch?.();
  }

  /** @internal Returns a handle for the record with exactly this id. */
  handle(id: Hex, options: RunOptions = {}): RunHandle {
    return this.#own(new RunHandle(this.fullAccount, id, options));
  }

  /** @internal Like `handle`, but the record may belong to an allowance. Only then is the chain queried. */
  async open(id: Hex, options: RunOptions = {}): Promise<RunHandle> {
    return this.#own(await RunHandle.open(this.fullAccount, id, options));
  }

  /** Stops supervising all runs and closes the connections. The runs continue, and `attach` picks them up again. */
  async close(): Promise<void> {
    await this.release();
    await Promise.all(this.fullAccount.signers.map(({ links }) => links.stop()));
  }

  /** @internal Does the same as `close`, but leaves the connections of the account's own keys open. */
  async release(): Promise<void> {
    await Promise.all([...this.#handles].map((run) => run.release()));
    await this.fullAccount.allowances?.stop();
  }

  #own(run: RunHandle): RunHandle {
    this.#handles.add(run);
    return run;
  }
}
