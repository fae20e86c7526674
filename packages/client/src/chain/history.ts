import type { Network } from "@dekuper/protocol";
import { type Address, type Hex, type PublicClient, pad } from "viem";
import { failedTo } from "./errors.ts";
import { decodeEvents, type LeaseEvent, type MarketEvent, type TaskCreated, topicOf } from "./events.ts";
import { blockBefore, getLogsInRanges, type TopicFilter } from "./logs.ts";

/** A task's order and what happened to its leases, oldest first. */
export interface TaskHistory {
  readonly created: TaskCreated;
  readonly events: readonly LeaseEvent[];
}

/** Number of newest blocks to read again each time, because a reorg may replace them. */
const UNSETTLED_BLOCKS = 16n;
/** Maximum number of task ids in one request. */
const IDS = 500;

const leaseTopics = (
  ["LeaseStarted", "LeasePaid", "LeaseClaimed", "LeaseCompleted", "LeaseStopped"] as const
).map(topicOf);

interface Known {
  readonly events: readonly MarketEvent[];
  /** The first block to read. */
  readonly next: bigint;
}

/** Reads the events of tasks. It remembers events that no reorg can change, so later calls read only new blocks. */
export class History {
  private readonly client: PublicClient;
  private readonly network: Network;
  private readonly orders = new Map<Address, Known>();
  private readonly leases = new Map<Hex, Known>();

  constructor(client: PublicClient, network: Network) {
    this.client = client;
    this.network = network;
  }

  /** All tasks that an account ordered, oldest first. */
  async ofConsumer(consumer: Address): Promise<TaskHistory[]> {
    const head = await this.head();
    const first = BigInt(this.network.deployment.deploymentBlock);
    const known = this.orders.get(consumer) ?? { events: [], next: first };
    const filter = [topicOf("TaskCreated"), undefined, pad(consumer)] as const;
    const found = [...known.events, ...(await this.read([filter], known.next, head))];
    this.orders.set(consumer, settled(found, head, first));
    return this.withLeases(found.filter(isOrder), head);
  }

  /** Returns undefined if this RPC does not know the task yet. `orderedAt` is Unix time. */
  async ofTask(taskId: Hex, orderedAt: number): Promise<TaskHistory | undefined> {
    const head = await this.head();
    const bounds = { from: BigInt(this.network.deployment.deploymentBlock), to: head };
    const block = await blockBefore(this.client, bounds, BigInt(orderedAt)).catch(
      failedTo("find the order", this.network),
    );
    // The order is in the next block. If several blocks have the same time, it is in one of them.
    const found = await this.read([[topicOf("TaskCreated"), taskId]], block, min(head, block + 64n));
    const [history] = await this.withLeases(found.filter(isOrder), head);
    return history;
  }

  /** Returns all matching events, oldest first. */
  async read(
    filters: readonly TopicFilter[],
    fromBlock = BigInt(this.network.deployment.deploymentBlock),
    toBlock?: bigint,
  ): Promise<MarketEvent[]> {
    const { taskRegistry, paymentEscrow } = this.network.deployment;
    const query = {
      address: [taskRegistry, paymentEscrow],
      filters,
      fromBlock,
      toBlock: toBlock ?? (await this.head()),
    };
    const logs = await getLogsInRanges(this.client, this.network, query);
    return decodeEvents(this.client, this.network, logs);
  }

  private async withLeases(orders: readonly TaskCreated[], head: bigint): Promise<TaskHistory[]> {
    const knownOf = ({ args, block }: TaskCreated) =>
      this.leases.get(args.taskId) ?? { events: [], next: block };
    // A task whose leases are all over has no more events.
    const open = orders.filter((order) => !isOver(knownOf(order)));
    const fresh: MarketEvent[] = [];
    for (let at = 0; at < open.length; at += IDS) {
      const some = open.slice(at, at + IDS);
      const from = some.map((order) => knownOf(order).next).reduce(min);
      fresh.push(...(await this.read([[leaseTopics, some.map(({ args }) => args.taskId)]], from, head)));
    }
    const freshOf = Map.groupBy(fresh.filter(isLeaseEvent), ({ args }) => args.taskId);
    return orders.map((created) => {
      const { taskId } = created.args;
      const known = knownOf(created);
      const events = [
        ...known.events,
        ...(freshOf.get(taskId) ?? []).filter(({ block }) => block >= known.next),
      ].filter(isLeaseEvent);
      this.leases.set(taskId, settled(events, head, created.block));
      return { created, events };
    });
  }

  private async head(): Promise<bigint> {
    return this.client.getBlockNumber({ cacheTime: 0 }).catch(failedTo("read the head", this.network));
  }
}

/** Returns the part of the events that can be remembered. */
function settled(events: readonly MarketEvent[], head: bigint, first: bigint): Known {
  const next = head - UNSETTLED_BLOCKS > first ? head - UNSETTLED_BLOCKS : first;
  return { events: events.filter(({ block }) => block < next), next };
}

const min = (left: bigint, right: bigint) => (left < right ? left : right);
const isOrder = (event: MarketEvent): event is TaskCreated => event.name === "TaskCreated";
const isLeaseEvent = (event: MarketEvent): event is LeaseEvent => event.name.startsWith("Lease");

/** Tells whether all leases of a task are over. */
export function isOver({ events }: { readonly events: readonly MarketEvent[] }): boolean {
  const count = (name: MarketEvent["name"]) => events.filter((event) => event.name === name).length;
  return count("LeaseStarted") > 0 && count("LeaseStarted") === count("LeaseCompleted");
}
