/**
 * Verifies files against a receipt, and the receipt against the chain. It needs no key and contacts no provider. Nothing in
 * a receipt is trusted: the signer, the payer, the times of billing and the price all come from the chain.
 */

import {
  DekuperError,
  inParallel,
  isDekuperError,
  type LeaseRef,
  type ResultStatement,
  resultDigest,
  resultSigner,
} from "@dekuper/protocol";
import { type Address, isAddressEqual } from "viem";
import type { Market } from "../../chain/market.ts";
import { isOver, type LeaseSummary, type RunSummary } from "../../chain/runs.ts";
import { type CompareOptions, compareFiles, type FileComparison, type FileSelection } from "./compare.ts";
import { matchesStatement, type Receipt, type ReceiptResult, rankOf, signedEntries } from "./receipt.ts";

const PARALLEL_CALLS = 4;

/**
 * What the chain says of a signed result.
 * - `recorded`: the lease's digest commits to this result
 * - `pending`: the lease is still open, as while its machine runs further jobs
 * - `other`: the lease ended with other results, or the RPC does not serve the transaction that lists them
 * - `none`: the lease ended without a result
 */
export type ChainRecord = "recorded" | "pending" | "other" | "none";

/** A lease as the chain has it. Amounts are in token base units, and times are Unix times. */
export interface BilledLease
  extends Pick<LeaseSummary, "taskId" | "index" | "node" | "ratePerHour" | "paid" | "endedAt"> {
  /** The name that the node gives itself today. Anybody can take any name. */
  readonly provider: string | undefined;
  readonly payer: Address;
  readonly orderedAt: number;
}

export interface VerifiedResult extends BilledLease {
  readonly statement: ResultStatement;
  readonly record: ChainRecord;
  /** The workers whose files this provider has signed. */
  readonly ranks: readonly number[];
}

export interface Verification extends FileComparison {
  readonly results: readonly VerifiedResult[];
  /** The leases before a move. They exist, but only the payer says that they belong to this run. */
  readonly earlierLeases: readonly BilledLease[];
  /** The lab's shared folders that the task could read, by the payer's word. Their contents are not verified. */
  readonly sharedFolders?: readonly string[] | undefined;
  /** The folder of the result that was verified, such as `output`. Undefined for single files. */
  readonly folder: string | undefined;
  /** A result's logs and the files in its side folders, which no provider signs. */
  readonly unchecked: readonly string[];
  /** The number of signed entries outside `folder`, if the files look like that subfolder but were given under another name. */
  readonly omitted: number;
  /** The number of signed entries that the receipt does not reveal. */
  readonly withheld: number;
  /** The number of the run's providers whose result the receipt lacks. */
  readonly absentProviders: number;
}

type ChainReader = Pick<Market, "network" | "run" | "node" | "resultsOf">;

/** Throws `RECEIPT_INVALID` for a forged receipt, and `NETWORK_MISMATCH`. Files that differ are no error: see `verdictOf`. */
export async function verifyFiles(
  market: ChainReader,
  receipt: Receipt,
  selection: FileSelection,
  options?: CompareOptions,
): Promise<Verification> {
  requireSameMarket(market, receipt);
  const shares = await mapInParallel(receipt.results, (result) => verifyResult(market, result));
  requireOneRun(shares.map(({ task }) => task));
  const results = shares.map(({ verified }) => verified);
  const earlier = await mapInParallel(receipt.earlierLeases, (lease) => readLease(market, lease));
  const { scope, entries, isScopeGuessed, unchecked = [] } = selection;
  return {
    ...(await compareFiles(receipt, selection, options)),
    results,
    earlierLeases: earlier.flatMap((lease) => lease?.billed ?? []),
    ...(receipt.sharedFolders && { sharedFolders: receipt.sharedFolders }),
    folder: entries[0]?.path === scope ? undefined : scope,
    unchecked,
    omitted: isScopeGuessed
      ? [...signedEntries(receipt)].filter(({ name }) => !name.startsWith(`${scope}/`)).length
      : 0,
    withheld: receipt.results
      .flatMap(({ workers }) => workers)
      .reduce((sum, { withheld }) => sum + withheld.length, 0),
    absentProviders: Math.max(...receipt.results.map(({ providers }) => providers)) - results.length,
  };
}

/** Reads what the chain says of a result. */
export async function readChainRecord(
  market: Pick<Market, "run" | "resultsOf">,
  statement: ResultStatement,
): Promise<ChainRecord> {
  const lease = (await market.run(statement.taskId)).leases[statement.index];
  return lease === undefined ? "none" : chainRecordOf(market, lease, statement);
}

async function chainRecordOf(
  market: Pick<Market, "resultsOf">,
  lease: LeaseSummary,
  statement: ResultStatement,
): Promise<ChainRecord> {
  if (lease.result === undefined) return isOver(lease) ? "none" : "pending";
  const digest = resultDigest(statement);
  return lease.result === digest || (await market.resultsOf(lease))?.includes(digest) ? "recorded" : "other";
}

function requireSameMarket(
  { network: { deployment } }: ChainReader,
  { chainId, taskRegistry }: Receipt,
): void {
  if (chainId === deployment.chainId && isAddressEqual(taskRegistry, deployment.taskRegistry)) return;
  throw new DekuperError(
    "NETWORK_MISMATCH",
    `The receipt is of another market: registry ${taskRegistry} on chain ${chainId}.`,
    {
      hint: "Verify it in that market's app, or with its network file. Get either from a source that you trust.",
    },
  );
}

/** Each provider signs only its own share. But a run has one payer, and only its first task has several leases. */
function requireOneRun(tasks: readonly RunSummary[]): void {
  const payers = new Set(tasks.map(({ consumer }) => consumer));
  const firstTasks = new Set(tasks.filter(({ leases }) => leases.length > 1).map(({ taskId }) => taskId));
  if (payers.size > 1 || firstTasks.size > 1) throw forgedError("it combines the results of different runs");
}

async function verifyResult(
  market: ChainReader,
  result: ReceiptResult,
): Promise<{ readonly task: RunSummary; readonly verified: VerifiedResult }> {
  const { statement, signature } = result;
  const found = await readLease(market, statement);
  if (found === undefined)
    throw forgedError(`the chain has no lease ${statement.index} of task ${statement.taskId}`);
  const { task, lease, billed } = found;
  const signer = await resultSigner(market.network.deployment, statement, signature);
  if (signer === undefined || !isAddressEqual(signer, lease.node))
    throw forgedError(`the task's provider, ${lease.node}, has not signed this statement`);
  if (!matchesStatement(result))
    throw forgedError("its list of files is not the one that the provider signed");
  const ranks = result.workers.map((_, position) => rankOf(result, position));
  return {
    task,
    verified: { ...billed, statement, record: await chainRecordOf(market, lease, statement), ranks },
  };
}

async function readLease(
  market: ChainReader,
  { taskId, index }: LeaseRef,
): Promise<
  { readonly task: RunSummary; readonly lease: LeaseSummary; readonly billed: BilledLease } | undefined
> {
  const run = await market.run(taskId).catch(ignoreNotFound);
  const lease = run?.leases[index];
  if (run === undefined || lease === undefined) return undefined;
  const { node, ratePerHour, paid, endedAt } = lease;
  const provider = (await market.node(node).catch(() => undefined))?.offer?.name;
  return {
    task: run,
    lease,
    billed: {
      taskId,
      index,
      node,
      provider,
      payer: run.consumer,
      orderedAt: run.orderedAt,
      endedAt,
      ratePerHour,
      paid,
    },
  };
}

function ignoreNotFound(error: unknown): undefined {
  if (!isDekuperError(error, "NOT_FOUND")) throw error;
}

async function mapInParallel<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  await inParallel(items.entries(), PARALLEL_CALLS, async ([at, item]) => {
    results[at] = await map(item);
  });
  return results;
}

const forgedError = (cause: string): DekuperError =>
  new DekuperError("RECEIPT_INVALID", `The receipt is not genuine: ${cause}.`);
