import { paymentEscrowAbi, rpcFaultOf, taskRegistryAbi } from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual, zeroAddress } from "viem";
import { EndedRunsCache } from "./ended-runs.ts";
import { failedTo, isRpcRefusal } from "./errors.ts";
import { accountTopic, decodeEvents, eventTopic } from "./events.ts";
import { readHead } from "./head.ts";
import type { History, StatementFocus } from "./history.ts";
import type { LogCache, LogQuery, LogStore, ScanOptions } from "./log-cache.ts";
import {
  type ChainAccess,
  type DatedLog,
  getLogs,
  sortAndDedupeLogs,
  type TopicFilter,
  withTimestamps,
} from "./logs.ts";
import { lockedForRuns, type RunSummary } from "./runs.ts";
import { isWithdrawalToSelf, makeStatement, type Period, type Statement } from "./statement.ts";
import { readRuns } from "./task-book.ts";

/** Maximum number of task ids in one filter. */
const MAX_IDS_PER_FILTER = 500;
/** Number of blocks that `recentStatement` asks for at once. */
const RECENT_BLOCKS = 1_000_000;

/** An account's state at the end of a block. A statement's balances are computed backwards from it. */
interface AccountAtBlock {
  readonly block: number;
  readonly runs: readonly RunSummary[];
  /** Free and prepaid money, in token base units. */
  readonly balance: bigint;
  readonly feeRecipient: Address;
}

/** Reads history from contracts that store all runs. Logs are only needed for statements, and only for the requested period. */
export class StateHistory implements History {
  private readonly access: ChainAccess;
  private readonly logs: LogCache;
  private readonly ended: EndedRunsCache;

  constructor(access: ChainAccess, logs: LogCache, store?: LogStore) {
    this.access = access;
    this.logs = logs;
    this.ended = new EndedRunsCache(access, store);
  }

  runs(consumer: Address): Promise<RunSummary[]> {
    return this.ended.read(consumer).catch(failedTo("read the runs", this.access.network));
  }

  async run(taskId: Hex): Promise<RunSummary | undefined> {
    return (await readRuns(this.access, [taskId]))[0];
  }

  async statement(account: Address, period: Period, options: ScanOptions): Promise<Statement> {
    const { logs } = this;
    const failed = failedTo("read the account", this.access.network);
    const [newest, openedAt] = await Promise.all([
      readHead(this.access),
      this.openedAt(account).catch(failed),
    ]);
    const { from = 0, until = Number.POSITIVE_INFINITY } = period;
    if (openedAt === 0 || until <= openedAt)
      return makeStatement([], { account, feeRecipient: account, period });
    const [name, head] = [account.toLowerCase(), Number(newest.number)];
    const last = until > newest.timestamp ? head : await logs.blockBefore(name, until, head);
    const first = await logs.blockBefore(name, Math.min(until, Math.max(from, openedAt)), head);
    const anchor = await this.anchorAt(account, last)
      .catch((cause) => {
        if (last === head || !isRpcRefusal(cause)) throw cause;
        return this.anchorAt(account, head); // the RPC has no historical state
      })
      .catch(failed);
    return this.statementOf(account, period, anchor, (query) =>
      logs.read(query, [first, anchor.block], head, options),
    );
  }

  async recentStatement(account: Address, focus?: StatementFocus): Promise<Statement | undefined> {
    const { access } = this;
    const { deploymentBlock } = access.network.deployment;
    const head = Number((await readHead(access)).number);
    let first = Math.max(deploymentBlock, head - RECENT_BLOCKS);
    const read = async ({ filters }: Pick<LogQuery, "filters">) =>
      withTimestamps(access, await getLogs(access, filters, [first, head]));
    try {
      if (focus !== undefined) {
        const ids = focus.runs.map(({ taskId }) => taskId);
        const paid = decodeEvents(
          sortAndDedupeLogs(await read({ filters: [[eventTopic("LeasePaid"), ids]] })),
        );
        if (!focus.hasBalances || paid[0] === undefined)
          return makeStatement(paid, { account, feeRecipient: zeroAddress, runs: focus.runs });
        first = Number(paid[0].block);
      }
      const runs = await this.ended.readAt(account, BigInt(head));
      const own = await read({ filters: statementFiltersOf(account, runs) });
      const [anchor, from] = await Promise.all([
        this.anchorAt(account, head, runs),
        first === deploymentBlock || focus !== undefined ? undefined : this.timeAfter(account, first),
      ]);
      return await this.statementOf(account, from === undefined ? {} : { from }, anchor, read, own);
    } catch (error) {
      if (rpcFaultOf(error) === undefined) throw error;
      return undefined;
    }
  }

  private async statementOf(
    account: Address,
    period: Period,
    { runs, balance, feeRecipient }: AccountAtBlock,
    read: (query: LogQuery) => Promise<DatedLog[]>,
    known?: readonly DatedLog[],
  ): Promise<Statement> {
    const own =
      known ?? (await read({ name: account.toLowerCase(), filters: statementFiltersOf(account, runs) }));
    const changed = eventTopic("FeeRecipientChanged");
    const hadFees = isAddressEqual(feeRecipient, account) || own.some(({ topics }) => topics[0] === changed);
    const all = hadFees
      ? await read({ name: "payments", filters: [[[eventTopic("LeasePaid"), changed]]] })
      : [];
    const filters = [[eventTopic("Deposited"), undefined, accountTopic(account)]];
    const paidIn = decodeEvents(own).some((event) => isWithdrawalToSelf(event, account))
      ? await read({ name: `${account.toLowerCase()}-paid-in`, filters })
      : [];
    const events = decodeEvents(sortAndDedupeLogs([...own, ...all, ...paidIn]));
    const unknown = new Set(events.flatMap((event) => (event.name === "LeasePaid" ? event.args.taskId : [])));
    for (const { taskId } of runs) unknown.delete(taskId);
    const others = await readRuns(this.access, [...unknown]);
    return makeStatement(events, { account, feeRecipient, period, balance, runs: [...runs, ...others] });
  }

  private async anchorAt(
    account: Address,
    block: number,
    known?: readonly RunSummary[],
  ): Promise<AccountAtBlock> {
    const { client, network } = this.access;
    const blockNumber = BigInt(block);
    const registry = { address: network.deployment.taskRegistry, abi: taskRegistryAbi, blockNumber } as const;
    const [free, feeRecipient] = await Promise.all([
      client.readContract({ ...this.escrow, functionName: "balanceOf", args: [account], blockNumber }),
      client.readContract({ ...registry, functionName: "feeRecipient" }),
    ]);
    const runs = known ?? (await this.ended.readAt(account, blockNumber));
    return { block, runs, balance: free + lockedForRuns(runs), feeRecipient };
  }

  /** Returns the Unix time one second after a block, or undefined if the account was opened after that block. */
  private async timeAfter(account: Address, block: number): Promise<number | undefined> {
    const [{ timestamp }, openedAt] = await Promise.all([
      this.access.client.getBlock({ blockNumber: BigInt(block) }),
      this.openedAt(account),
    ]);
    return openedAt > timestamp ? undefined : Number(timestamp) + 1;
  }

  private async openedAt(account: Address): Promise<number> {
    const call = { ...this.escrow, functionName: "openedAt", args: [account] } as const;
    return Number(await this.access.client.readContract(call));
  }

  private get escrow() {
    return { address: this.access.network.deployment.paymentEscrow, abi: paymentEscrowAbi } as const;
  }
}

/**
 * Returns log filters for an account's deposits, withdrawals, payments and earnings, and for its handover of the market's
 * fee.
 */
function statementFiltersOf(account: Address, runs: readonly RunSummary[]): TopicFilter[] {
  const own = accountTopic(account);
  const kinds = (["Deposited", "Withdrawn", "LeasePaid", "FeeRecipientChanged"] as const).map(eventTopic);
  const subjects = [own, ...runs.map(({ taskId }) => taskId)];
  const groups = Array.from({ length: Math.ceil(subjects.length / MAX_IDS_PER_FILTER) }, (_, at) =>
    subjects.slice(at * MAX_IDS_PER_FILTER, (at + 1) * MAX_IDS_PER_FILTER),
  );
  return [[eventTopic("LeasePaid"), undefined, undefined, own], ...groups.map((group) => [kinds, group])];
}
