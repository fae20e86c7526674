import {
  DekuperError,
  type Digest,
  type EndReason,
  hasSkippedCheckpoint,
  isBeforeDivergence,
  jobRefOf,
  type ResultStatement,
  type RunStatus,
  resultDigest,
  resultSigner,
  specDigest,
  type TaskSpec,
} from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual } from "viem";
import { pause } from "../base/clock.ts";
import type { Market } from "../chain/market.ts";
import { describeEnd } from "../model/end-messages.ts";
import type { SpendingKey } from "../model/keys.ts";
import type { NodeLeaseRef, OrderedLease, Run, RunRef } from "../model/run.ts";
import { isEarlierSaveSuperseded } from "../model/steps.ts";
import { decidingResultOf } from "../model/whole-status.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { isConnectionFailure } from "../transport/retries.ts";
import { downloadWindowOf } from "../transport/transfers.ts";
import { type DownloadSummary, download } from "./download.ts";
import { fetchSpec } from "./fetch-spec.ts";
import { acknowledgeResult, finalCheckpointOf, type SiteStatuses } from "./final-checkpoint.ts";
import { type IssuedReceipt, issueReceipt, writeReceipt } from "./receipt/issue.ts";
import { type ResultSink, SNAPSHOT_PREFIX, subfolderSink } from "./sink.ts";

/** One provider's signed statement about its share of a run. */
export interface SignedResult {
  readonly node: Address;
  readonly statement: ResultStatement;
  /** The node operator's EIP-712 signature: see `resultTypedData`. */
  readonly signature: Hex;
}

/** A result that has been verified against the nodes' signatures and the digests on the chain. */
export interface FetchedRun extends DownloadSummary, SignedResult {
  /** Every provider's result, in site order. The top-level fields come from the one that determines the run's outcome. */
  readonly results: readonly SignedResult[];
  /** The nodes that delivered nothing. */
  readonly missing: readonly Address[];
  /** Nodes whose signed result is not on the chain, for example because they ran out of gas. Omitted if there are none. */
  readonly unconfirmed?: readonly Address[] | undefined;
  /** Why the run ended, if the node gave more detail than the outcome. The signature does not cover this. */
  readonly ended?: EndReason | undefined;
  /** The Unix time until which the node keeps the machine warm. Only then does it record the results on the chain. */
  readonly keepsUntil?: number | undefined;
  /** The run's sequence number on a kept machine. Omitted for the first run. */
  readonly round?: number | undefined;
  /** Set if a provider also has a snapshot from before a restart, which expires with the result: see `fetchEarlier`. */
  readonly earlier?: { readonly step?: number | undefined } | undefined;
  /**
   * Set if a restart would use the last good snapshot instead of the result's files. `isCut` means that the commands ended
   * in the middle of a save. `hasOutput` means that the snapshot's output differs, and was downloaded to the sink's
   * `snapshot/`. No provider has signed that output. `isSkipped` means that the task has `finalCheckpoint: skip`.
   */
  readonly snapshot?:
    | {
        readonly isCut: boolean;
        readonly hasOutput: boolean;
        readonly isSkipped?: boolean | undefined;
        /** True if the snapshot is the last one from before the loss turned NaN. */
        readonly isBeforeNan?: boolean | undefined;
        readonly step?: number | undefined;
      }
    | undefined;
  /** @internal True if the run did resume from the snapshot in `earlier`. */
  readonly isEarlierPassed?: boolean | undefined;
  /** @internal True if the sink got a receipt. */
  readonly hasReceipt?: boolean | undefined;
  /** Why the result folder has no receipt, or one that lacks a provider's files. */
  readonly receiptProblem?: string | undefined;
}

type Result = NonNullable<RunStatus["result"]>;

/** How long to wait for the node's final transaction to be mined. */
const MINING_TIMEOUT_MS = 120_000;
const POLL_MS = 500;

/**
 * Downloads the results of all of a run's providers into one sink. The sink is committed only after the statements, their
 * signatures, the digests on the chain and every chunk have been verified. The download is then acknowledged, after which
 * providers keep the result for only one more day, unless the run has a final checkpoint, which this does not download.
 *
 * Files that the sink already has are skipped, so passing the same sink resumes an interrupted download. A provider that
 * ended without a result is left out, as long as another provider has one.
 *
 * Throws `RESULT_INVALID` if verification fails, and `WRONG_STATE` if there is no result, or none yet.
 */
export async function fetchRun(options: {
  readonly market: Pick<Market, "network" | "lease" | "run" | "resultsOf">;
  readonly links: Pick<PeerConnections, "ask" | "get" | "openPart">;
  readonly key: SpendingKey;
  /** If the run includes its spec, the spec's size limit is enforced on the result. */
  readonly run: RunRef & Partial<Pick<Run, "spec" | "specDigest" | "inputs" | "round" | "former">>;
  /** @internal The size limit of a run that does not include its spec. */
  readonly limits?: Pick<TaskSpec, "workers" | "output"> | undefined;
  readonly sink: ResultSink;
  /**
   * Skips the acknowledgement, so that providers keep the result for the full period. Set this unless the sink stores all
   * files permanently.
   */
  readonly isPreview?: boolean | undefined;
  /** @internal Called with the status of each provider that has a result, once the sink is committed. */
  readonly onCommitted?: ((sites: SiteStatuses) => void) | undefined;
  /** Called with the bytes downloaded so far and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}): Promise<FetchedRun> {
  const { market, links, key, run, sink, onProgress, signal } = options;
  const failed = new AbortController();
  const until = signal ? AbortSignal.any([signal, failed.signal]) : failed.signal;
  let downloading: Promise<DownloadSummary> | undefined;
  try {
    const found = await signedResults(market, links, run, until);
    const read = (node: Address) => (name: Digest, memory?: Uint8Array) =>
      links.get(node, name, until, memory);
    let issuing: Promise<IssuedReceipt> = Promise.resolve({});
    downloading = download({
      key,
      sink,
      spec: run.spec ?? options.limits,
      bundles: new Map(
        found.map(({ site, lease, result }) => [
          site,
          { bundle: result.statement.delivery, read: read(lease.node) },
        ]),
      ),
      hasLogs: true,
      open: links.openPart,
      window: downloadWindowOf(links, run),
      onProgress,
      onListed: (listing) => {
        if (!sink.takesReceipt) return;
        const signed = new Map(found.map(({ site, result }) => [site, result]));
        issuing = sharedFoldersOf(options, found[0]?.lease, until).then((folders) =>
          issueReceipt(market.network.deployment, signed, listing, run.former, folders),
        );
        issuing.catch(() => undefined); // it is awaited after the files
      },
    });
    const onChain = found.map(({ lease, result, status }) =>
      checkOnChain(market, lease, result, until, status),
    );
    const [delivered, ...confirmed] = await Promise.all([downloading, ...onChain]);
    const unconfirmed = found.flatMap(({ lease, status }, at) =>
      confirmed[at] || status.handOver || status.guests ? [] : [lease.node],
    );
    const { receipt, problem: receiptProblem } = await issuing;
    if (receipt !== undefined) await writeReceipt(receipt, sink);
    const behind = sink.selection ? [] : found.filter(({ status }) => status.newer?.isAtEnd);
    // Without its checkpoint, which stays at the provider after a success, the snapshot's output is of no use here.
    const isSkipped = behind.some(({ status }) => hasSkippedCheckpoint(status));
    const hasOutput = behind.some(
      ({ status }) =>
        !hasSkippedCheckpoint(status) &&
        status.output &&
        status.output.digest !== status.newer?.output?.digest,
    );
    if (hasOutput) {
      const bundles = found.flatMap(({ site, lease, status: { output } }) =>
        output ? [[site, { bundle: output.digest, read: read(lease.node) }] as const] : [],
      );
      const below = subfolderSink(SNAPSHOT_PREFIX, sink, true);
      await download({
        key,
        sink: below,
        spec: run.spec ?? options.limits,
        bundles: new Map(bundles),
        open: links.openPart,
        window: downloadWindowOf(links, run),
        onProgress,
      });
    }
    const isCutShort = behind.some(({ status }) => status.newer?.kind === "cut");
    const missing = run.leases.filter((lease) => !found.some((one) => one.lease === lease));
    if (missing.length > 0) await sink.preserve?.();
    await sink.commit();
    const sites = run.leases.map((lease) => found.find((one) => one.lease === lease)?.status);
    options.onCommitted?.(sites);
    if (!options.isPreview && !sink.selection && !sites.some((status) => finalCheckpointOf(status, run.spec)))
      await acknowledgeResult(links, run, sites, until);
    const results = found.map(({ lease, result }) => ({
      node: lease.node,
      statement: result.statement,
      signature: result.signature,
    }));
    const decides = decidingResultOf(results);
    const { ended, keepsUntil, round } = found[results.indexOf(decides)] ?? {};
    const earlier = found.find((one) => one.earlier !== undefined)?.earlier;
    return {
      ...delivered,
      ...decides,
      results,
      missing: missing.map(({ node }) => node),
      ...(unconfirmed.length > 0 && { unconfirmed }),
      ...(receipt && { hasReceipt: true }),
      ...(receiptProblem && { receiptProblem }),
      ...(ended && { ended }),
      ...(keepsUntil && { keepsUntil }),
      ...(round && { round }),
      ...(behind[0] && {
        snapshot: {
          isCut: isCutShort,
          hasOutput,
          ...(isSkipped && { isSkipped }),
          ...(behind.some(({ status }) => isBeforeDivergence(status)) && { isBeforeNan: true }),
          step: behind[0].status.snapshot?.step,
        },
      }),
      ...(earlier && {
        earlier: { step: earlier.step },
        isEarlierPassed: found.every((one) => !one.earlier || isEarlierSaveSuperseded(run, one.site, one)),
      }),
    };
  } catch (error) {
    failed.abort(error);
    await downloading?.catch(() => undefined); // wait for the download to stop writing
    if (!isConnectionFailure(error) && signal?.aborted !== true) await sink.abort();
    throw error;
  }
}

/**
 * Fetches the results of a run's providers and verifies their signatures. Throws `WRONG_STATE` if a provider is still
 * running, or if none has a result.
 */
export async function signedResults(
  market: Pick<Market, "network" | "run">,
  links: Pick<PeerConnections, "ask">,
  run: RunRef & Partial<Pick<Run, "inputs" | "spec" | "specDigest" | "round">>,
  signal: AbortSignal,
): ReturnType<typeof requestResults> {
  const found = await requestResults(market, links, run, signal);
  await Promise.all(
    found.map(({ lease, result, round }) => requireSigned(market, lease, run, result, round)),
  );
  return found;
}

/** Asks the nodes for their results. Skips an unresponsive node if the chain shows that its lease ended without one. */
async function requestResults(
  market: Pick<Market, "run">,
  links: Pick<PeerConnections, "ask">,
  { leases }: RunRef,
  signal: AbortSignal,
): Promise<
  readonly {
    readonly site: number;
    readonly lease: NodeLeaseRef;
    readonly result: Result;
    readonly ended: EndReason | undefined;
    readonly keepsUntil: number | undefined;
    readonly round: number | undefined;
    readonly earlier: RunStatus["earlier"];
    readonly attempts: RunStatus["attempts"];
    readonly status: RunStatus;
  }[]
> {
  let silence: unknown;
  const asked = leases.map(async (lease, site) => {
    const { node, taskId, index } = lease;
    try {
      return [{ site, lease, status: await links.ask(node, "status", jobRefOf(lease), signal) }];
    } catch (error) {
      signal.throwIfAborted();
      const state = (await market.run(taskId)).leases[index]?.state;
      if (state !== "stopped" && state !== "left") throw error;
      silence = error;
      return [];
    }
  });
  const states = (await Promise.all(asked)).flat();
  if (states.length === 0) throw silence;
  const isMissing = ({ status }: (typeof states)[number]) => status.result === undefined;
  const missing =
    states.find((each) => isMissing(each) && each.status.phase !== "over") ?? states.find(isMissing);
  if (missing !== undefined && (missing.status.phase !== "over" || states.every(isMissing)))
    throw noResultError(missing.status);
  return states.flatMap(({ site, lease, status }) => {
    const { result, ended, keepsUntil, round, earlier, attempts } = status;
    return result ? { site, lease, status, result, ended, keepsUntil, round, earlier, attempts } : [];
  });
}

async function requireSigned(
  { network }: Pick<Market, "network">,
  lease: NodeLeaseRef & Pick<OrderedLease, "inputs">,
  run: Partial<Pick<Run, "inputs" | "spec" | "specDigest" | "round">>,
  { statement, signature }: Result,
  round: number | undefined,
): Promise<void> {
  const { taskId, index, node, inputs = run.inputs?.root } = lease;
  if (run.spec !== undefined && round !== run.round) throw mismatchError("round", round ?? 1, run.round ?? 1);
  // Only a lease's first run has an order, against which `checkOnChain` checks the spec.
  const sent = (round ?? lease.job) && (run.specDigest ?? (run.spec && specDigest(run.spec)));
  if (sent && statement.spec !== sent) throw mismatchError("spec", statement.spec, sent);
  if (statement.taskId !== taskId) throw mismatchError("task", statement.taskId, taskId);
  if (statement.index !== index) throw mismatchError("lease", statement.index, index);
  if (inputs !== undefined && statement.inputs !== inputs)
    throw mismatchError("inputs", statement.inputs, inputs);
  const signer = await resultSigner(network.deployment, statement, signature);
  if (signer === undefined || !isAddressEqual(signer, node)) throw mismatchError("signer", signer, node);
}

/**
 * Waits for the node's final transaction, then checks that the result is for the ordered spec and matches the digest on
 * the chain. Returns false if the transaction does not arrive. That is not an error: the consumer has paid, and the node's
 * signature is still binding. Nor does a job wait whose lease goes on.
 */
export async function checkOnChain(
  market: Pick<Market, "lease" | "run" | "resultsOf">,
  { taskId, index, job }: NodeLeaseRef,
  { statement }: Result,
  signal: AbortSignal,
  {
    keepsUntil,
    round,
    handOver,
    guests,
  }: Pick<RunStatus, "keepsUntil" | "round" | "handOver" | "guests"> = {},
): Promise<boolean> {
  if (handOver !== undefined && job !== undefined) return false;
  const until = (keepsUntil ?? handOver ?? guests) === undefined ? Date.now() + MINING_TIMEOUT_MS : 0;
  let lease = await market.lease(taskId, index);
  while (lease !== undefined && Date.now() < Math.min(until, lease.endsAt * 1000 + MINING_TIMEOUT_MS)) {
    await pause(POLL_MS, signal);
    lease = await market.lease(taskId, index);
  }
  const { order, leases } = await market.run(taskId);
  const ended = leases[index];
  const isFirst = (round ?? job) === undefined;
  if (isFirst && statement.spec !== order.specDigest)
    throw mismatchError("spec", statement.spec, order.specDigest);
  if (lease !== undefined) return false;
  const digest = resultDigest(statement);
  if (digest === ended?.result) return true;
  const listed = ended && (!isFirst || handOver) ? await market.resultsOf(ended) : [];
  if (listed?.includes(digest) === false) throw mismatchError("statement", digest, ended?.result);
  return listed !== undefined;
}

function noResultError(status: RunStatus): DekuperError {
  if (status.phase === "over") return new DekuperError("WRONG_STATE", describeEnd(status));
  return new DekuperError("WRONG_STATE", `The run is ${status.phase}: there is no result yet.`, {
    retryable: true,
  });
}

const mismatchError = (
  what: string,
  got: string | number | undefined,
  expected: string | number | undefined,
) =>
  new DekuperError("RESULT_INVALID", `The result has the wrong ${what}.`, {
    details: { what, got: got ?? "none", expected: expected ?? "none" },
  });

/** A machine that has not launched the run gets its spec from the node. */
async function sharedFoldersOf(
  { market, links, key, run }: Parameters<typeof fetchRun>[0],
  lease: NodeLeaseRef | undefined,
  signal: AbortSignal,
): Promise<TaskSpec["sharedFolders"]> {
  if (run.spec !== undefined || market.network.lab === undefined || lease === undefined)
    return run.spec?.sharedFolders;
  const { order } = await market.run(lease.taskId);
  return (await fetchSpec({ links, key, lease, order, signal }))?.sharedFolders;
}
