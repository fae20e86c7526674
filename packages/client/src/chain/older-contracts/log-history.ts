import { taskRegistryAbi } from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual, zeroHash } from "viem";
import { failedTo } from "../errors.ts";
import { accountTopic, decodeEvents, isLeaseEvent, type LeaseEvent, type TaskCreated } from "../events.ts";
import { readHead } from "../head.ts";
import type { History } from "../history.ts";
import { type LeaseState, readLease, readTask } from "../leases.ts";
import type { LogCache, LogQuery, ScanOptions } from "../log-cache.ts";
import type { ChainAccess } from "../logs.ts";
import {
  endedLeaseFields,
  type LeaseSummary,
  openLeaseFields,
  type RunSummary,
  summarizeLeases,
} from "../runs.ts";
import { makeStatement, type Period, type Statement } from "../statement.ts";

/**
 * Rebuilds history from event logs, for the contracts of release 0.1.0, which delete ended leases. The first read has to
 * scan every block since the deployment.
 */
export class LogHistory implements History {
  private readonly access: ChainAccess;
  private readonly logs: LogCache;
  private readonly scan: ScanOptions;
  private recipient: Address | undefined;

  /** `scan` holds the default options for log scans. */
  constructor(access: ChainAccess, logs: LogCache, scan: ScanOptions) {
    this.access = access;
    this.logs = logs;
    this.scan = scan;
  }

  runs(consumer: Address): Promise<RunSummary[]> {
    return this.summaries(consumer, ({ args }) => isAddressEqual(args.consumer, consumer));
  }

  async run(taskId: Hex): Promise<RunSummary | undefined> {
    const task = await readTask(this.access, taskId);
    return task && (await this.summaries(task.consumer, ({ args }) => args.taskId === taskId))[0];
  }

  async statement(account: Address, period: Period, options: ScanOptions): Promise<Statement> {
    const { events } = await this.eventsOf(account, { ...this.scan, ...options });
    return makeStatement(events, { account, feeRecipient: await this.feeRecipient(), period });
  }

  recentStatement(account: Address): Promise<Statement> {
    return this.statement(account, {}, {});
  }

  private async summaries(of: Address, isWanted: (order: TaskCreated) => boolean): Promise<RunSummary[]> {
    const { events, now } = await this.eventsOf(of, this.scan);
    const ofTask = Map.groupBy(events.filter(isLeaseEvent), ({ args }) => args.taskId);
    const summarize = async ({ args: { taskId, consumer, order }, time }: TaskCreated) => {
      const ofLease = Map.groupBy(ofTask.get(taskId) ?? [], ({ args }) => Number(args.index));
      const leases = [...ofLease].map(async ([index, own]) => {
        const isOver = own.some(({ name }) => name === "LeaseCompleted");
        const state = isOver ? undefined : await readLease(this.access, taskId, index);
        return leaseSummary(own, state, time + order.duration, now);
      });
      return {
        ...summarizeLeases((await Promise.all(leases)).flat()),
        taskId,
        consumer,
        order,
        orderedAt: time,
      };
    };
    const orders = events.filter((event) => event.name === "TaskCreated");
    return Promise.all(orders.filter(isWanted).map(summarize));
  }

  private async eventsOf(account: Address, options: ScanOptions) {
    const [head, recipient] = await Promise.all([readHead(this.access), this.feeRecipient()]);
    const last = Number(head.number);
    // One unfiltered request is cheaper than a request for each topic in which an account can appear.
    const query = { name: `${account.toLowerCase()}-all`, filters: [[]] };
    const chosen = isAddressEqual(recipient, account)
      ? query
      : { ...query, choose: accountLogSelector(account) };
    const logs = await this.logs.read(
      chosen,
      [this.access.network.deployment.deploymentBlock, last],
      last,
      options,
    );
    return { events: decodeEvents(logs), now: Number(head.timestamp) };
  }

  private async feeRecipient(): Promise<Address> {
    const { client, network } = this.access;
    this.recipient ??= await client
      .readContract({
        address: network.deployment.taskRegistry,
        abi: taskRegistryAbi,
        functionName: "feeRecipient",
      })
      .catch(failedTo("read the fee's recipient", network));
    return this.recipient;
  }
}

/** Selects the logs that mention an account, and all other logs of the same tasks. A log's task id is in `topics[1]`. */
function accountLogSelector(account: Address): NonNullable<LogQuery["choose"]> {
  const own = accountTopic(account);
  return (logs, earlier) => {
    const naming = [...earlier, ...logs].filter(({ topics }) => (topics as readonly Hex[]).includes(own));
    const subjects = new Set(naming.map(({ topics }) => topics[1]));
    return logs.filter(({ topics }) => subjects.has(topics[1]));
  };
}

/** Summarizes a lease from its events and its current contract `state`. `latest` is its planned end. Times are Unix times. */
function leaseSummary(
  events: readonly LeaseEvent[],
  state: LeaseState | undefined,
  latest: number,
  now: number,
): LeaseSummary[] {
  const started = events.find((event) => event.name === "LeaseStarted");
  if (started === undefined) return [];
  const { taskId, index, node, ratePerHour } = started.args;
  const payments = events.filter((event) => event.name === "LeasePaid");
  const claims = events.filter((event) => event.name === "LeaseClaimed");
  const end = events.find((event) => event.name === "LeaseCompleted");
  const stop = events.findLast((event) => event.name === "LeaseStopped");
  const summary = {
    taskId,
    index: Number(index),
    node,
    ratePerHour,
    checkpoint: claims.findLast(({ args }) => args.checkpoint !== zeroHash)?.args.checkpoint,
    paid: payments.reduce((sum, { args }) => sum + args.amount, 0n),
  };
  if (end !== undefined)
    return [
      { ...summary, ...endedLeaseFields(Number(payments.at(-1)?.args.until ?? end.time), end.args.result) },
    ];
  // If `state` is missing, the lease ended after the logs were read.
  const endsAt = Number(stop?.args.endsAt ?? latest);
  return [
    {
      ...summary,
      ...openLeaseFields(state ?? { ratePerHour, paidUntil: now, fundedUntil: now, endsAt }, now),
    },
  ];
}
