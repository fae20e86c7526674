import type { Hex } from "viem";
import type { ExtendedRun } from "../../lease/order/extend.ts";
import type { LogEvent } from "../../lease/watch/logs.ts";
import type { Account } from "../account.ts";
import type { SupervisorEvent } from "../events.ts";
import { type ExtensionProposal, requireWithinBudget } from "../extension.ts";
import { groupOf } from "../groups/group.ts";
import type { Proposal } from "../proposal.ts";
import type { LogOptions } from "../read/reader.ts";
import type { RunRecord } from "../record.ts";
import { type Admission, RunHandle, type RunResult } from "../run-handle.ts";
import type { RunOptions } from "../submission.ts";
import { confirmTogether } from "./extension.ts";

/**
 * The handle of a task with roles. It reads as its lead, whose outcome is the group's. Following it supervises all members,
 * and `stop` and `extend` apply to all.
 */
export class GroupHandle extends RunHandle {
  override readonly replicas: readonly RunHandle[];
  #following: Promise<PromiseSettledResult<RunResult>[]> | undefined;

  constructor(
    account: Account,
    id: Hex,
    options: RunOptions,
    admission: Admission,
    replicas: readonly RunHandle[],
  ) {
    super(account, id, options, admission);
    this.replicas = replicas;
  }

  /** `records` are the members', the lead first. */
  static ofRecords(account: Account, records: readonly RunRecord[], options: RunOptions): GroupHandle {
    const [lead, ...others] = records as [RunRecord, ...RunRecord[]];
    const own = account.of(lead.consumer);
    const replicas = others.map(({ id }) => new RunHandle(own, id, { ...options, onEvent: undefined }));
    return new GroupHandle(own, lead.id, options, { isNew: false }, replicas);
  }

  /** Combines the handles that an admission has given the members, the lead first. Only a new group has a `proposal`. */
  static async admitted(
    account: Account,
    members: readonly RunHandle[],
    proposal: Proposal | undefined,
    options: RunOptions,
  ): Promise<GroupHandle> {
    const [lead, ...others] = members as [RunHandle, ...RunHandle[]];
    if (proposal === undefined)
      return GroupHandle.ofRecords(
        account,
        await Promise.all(members.map(({ id }) => account.load(id))),
        options,
      );
    const group = new GroupHandle(
      account,
      lead.id,
      options,
      { isNew: true, task: proposal.task, proposal },
      others,
    );
    for (const member of [...others, group]) await member.claim();
    return group;
  }

  override async start(): Promise<void> {
    await super.start().catch(async (error: unknown) => {
      const { end } = await this.record();
      const closing = this.replicas.map((replica) => end && replica.stop({ reason: "lead-ended" }));
      await Promise.allSettled(closing); // the lead's error is the one to report
      await this.release();
      throw error;
    });
  }

  override async *events(): AsyncGenerator<SupervisorEvent, void, undefined> {
    this.#followReplicas();
    yield* super.events();
  }

  override async *logs(options: LogOptions = {}): AsyncGenerator<LogEvent, void, undefined> {
    if (options.follow && this.admission.isNew) this.#followReplicas();
    yield* super.logs(options);
  }

  override async result(): Promise<RunResult> {
    this.#followReplicas();
    const result = await super.result().finally(async () => {
      // Without an end, the lead has lost its supervisor, and the others would wait for ever.
      if ((await this.record()).end !== undefined) await this.#following;
    });
    const runs = await Promise.all([this, ...this.replicas].map((member) => member.overview()));
    // A group has not succeeded while a replica's result is still at its provider.
    for (const [at, replica] of ((await this.#following) ?? []).entries()) {
      const { end, local } = runs[at + 1] ?? {};
      const isOwed = end?.outcome !== undefined && local?.download !== "done";
      if (replica.status === "rejected" && isOwed && !result.end.isFailure) throw replica.reason;
    }
    return { ...result, group: groupOf(result.run.sweep ?? result.run.name, runs) };
  }

  override async stop(how: Parameters<RunHandle["stop"]>[0] = {}): Promise<void> {
    const stops = [super.stop(how), ...this.replicas.map((replica) => replica.stop(how))];
    await Promise.allSettled(stops); // the first failure is thrown once all have been tried
    await Promise.all(stops);
  }

  /** Extends the members that have a provider, after one confirmation. Returns the lead's extension. */
  override async extend(
    seconds: number,
    { confirm, ...how }: NonNullable<Parameters<RunHandle["extend"]>[1]> = {},
  ): Promise<ExtendedRun | undefined> {
    const runs = await Promise.all([this, ...this.replicas].map((member) => member.overview()));
    const running = this.replicas.filter((_, at) => {
      const { isActive, leases, end } = runs[at + 1] ?? {};
      return isActive && leases?.length && end === undefined;
    });
    const [lead] = await confirmTogether(runs, confirm ?? requireWithinBudget, [
      (agree) => super.extend(seconds, { ...how, confirm: agree }),
      ...running.map(
        (replica) => (agree: (proposal: ExtensionProposal) => Promise<void>) =>
          replica.extend(seconds, { ...how, confirm: agree }),
      ),
    ]);
    return lead;
  }

  override async release(): Promise<void> {
    await Promise.all([super.release(), ...this.replicas.map((replica) => replica.release())]);
  }

  #followReplicas(): void {
    // A replica's failure shows in its own record, and must not hide the lead's result.
    this.#following ??= Promise.allSettled(this.replicas.map((replica) => replica.result()));
  }
}
