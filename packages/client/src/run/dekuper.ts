import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { AllowanceAccess, Allowances } from "../account/allowances.ts";
import { addressOf, type Signer } from "../transport/signer.ts";
import { Account } from "./account.ts";
import type { AccountView } from "./account-view.ts";
import { admit, propose, proposeSweep } from "./admission.ts";
import { findRunByNameOrId } from "./find-run.ts";
import { isGroup, NameOfGroup, pickRunOrGroup, type RunGroup } from "./groups/group.ts";
import { withCurrentTrust } from "./health/current-trust.ts";
import type { Host } from "./host.ts";
import { LocalRuns } from "./local-runs.ts";
import { type InternalOverview, overviewOf, type RunOverview } from "./overview.ts";
import type { Proposal } from "./proposal.ts";
import { RunReader } from "./read/reader.ts";
import type { Origin } from "./record.ts";
import { admitRoles, proposeRoles } from "./roles/admission.ts";
import { GroupHandle } from "./roles/group-handle.ts";
import { RunHandle } from "./run-handle.ts";
import { findNewestSavedWork, projectRunsNamed } from "./saved-work.ts";
import type { RunSelection } from "./selection.ts";
import { isMachineGone } from "./starting-point.ts";
import { type RunOptions, reportMessage, type Submission } from "./submission.ts";
import { findUnfetchedResults, type UnfetchedResult } from "./unfetched.ts";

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

  /** Returns the providers and the price that a task would get, without ordering it. */
  async propose(submission: Submission, options: RunOptions = {}, trials = 1): Promise<Proposal> {
    await this.fullAccount.check();
    return propose(this.fullAccount, submission, options, trials);
  }

  /** @internal Like `propose`, for the trials of a sweep. */
  async proposeSweep(submissions: readonly Submission[], options: RunOptions = {}): Promise<Proposal> {
    await this.fullAccount.check();
    return proposeSweep(this.fullAccount, submissions, options);
  }

  /** @internal Like `propose`, for the replicas of a task with roles. */
  async proposeRoles(replicas: readonly Submission[], options: RunOptions = {}): Promise<Proposal> {
    await this.fullAccount.check();
    return proposeRoles(this.fullAccount, replicas, options);
  }

  /** @internal Like `start`, for the replicas of a task with roles. */
  async startRoles(
    replicas: readonly Submission[],
    options: RunOptions & { onSubmitted?(run: RunHandle): void } = {},
  ): Promise<RunHandle> {
    await this.fullAccount.check();
    const group = this.#own(await admitRoles(this.fullAccount, replicas, options));
    options.onSubmitted?.(group);
    if (group.admission.isNew) await group.start();
    return group;
  }

  /** Records one task or the trials of a sweep, and returns without ordering them. Each run's supervisor sends its order. */
  async submit(submissions: readonly Submission[], options: RunOptions = {}): Promise<RunHandle[]> {
    this.expectTask();
    await this.fullAccount.check();
    return (await admit(this.fullAccount, submissions, options)).map((run) => this.#own(run));
  }

  /**
   * Submits one task, and returns once it has a provider. With `wait`, it also returns once the run is waiting for a
   * provider. With `managed`, it returns once the controller is running.
   */
  async start(
    submission: Submission,
    options: RunOptions & { onSubmitted?(run: RunHandle): void } = {},
  ): Promise<RunHandle> {
    const [run] = (await this.submit([submission], options)) as [RunHandle];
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

  /** Finds a run by its name or a prefix of its id. A full id also finds the runs of other accounts. For a sweep, use `findGroup`. */
  async find(
    text: string,
    {
      among,
      runs,
    }: { among?: Parameters<typeof findRunByNameOrId>[2]; runs?: readonly RunOverview[] | undefined } = {},
  ): Promise<RunOverview> {
    const account = this.fullAccount;
    await account.check();
    try {
      const pick = (listed: readonly RunOverview[]) =>
        pickRunOrGroup(listed, text, (candidates) =>
          findRunByNameOrId(candidates, text, among, account.host.here?.()),
        );
      let found = pick(runs ?? (await account.listAll({ texts: [text] })));
      // A selection may lack earlier attempts, which count towards the cost.
      if (isGroup(found)) found = pick(await account.listAll());
      if (isGroup(found)) throw new NameOfGroup(found);
      return found;
    } catch (error) {
      if (!isDekuperError(error, "NOT_FOUND") || !/^0x[0-9a-f]{64}$/i.test(text)) throw error;
      const { key, market } = account.access();
      return overviewOf({ key, tasks: [await market.run(text.toLowerCase() as Hex)] }, account.now());
    }
  }

  /** Finds the sweep, job array or task with roles that a name means, if this machine has launched it. Throws `NOT_FOUND`. */
  async findGroup(name: string): Promise<RunGroup> {
    try {
      await this.find(name);
    } catch (error) {
      if (error instanceof NameOfGroup) return error.group;
      throw error;
    }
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
    if (record !== undefined && record.run?.spec.keep === undefined) return this.open(record.id, options);
    try {
      const found = typeof run === "string" ? await this.find(run) : run;
      return this.#own(await RunHandle.of(account, found, options));
    } catch (error) {
      if (!(error instanceof NameOfGroup) || error.group.lead === undefined) throw error;
      return this.attachRoles(error.group, options);
    }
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
    const account = this.fullAccount;
    const { consumer } = await account.load(id);
    const isOwn = account.signers.some((signer) => addressOf(signer) === consumer);
    if (!isOwn && account.of(consumer) === account) await account.allowances?.list();
    return this.#own(new RunHandle(account.of(consumer), id, options));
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
