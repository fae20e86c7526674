import {
  DekuperError,
  type Digest,
  type EndReason,
  type ResultStatement,
  type RunStatus,
  resultDigest,
  resultSigner,
  specDigest,
} from "@dekuper/protocol";
import { type Address, type Hex, isAddressEqual } from "viem";
import { pause } from "../base/clock.ts";
import type { Market } from "../chain/market.ts";
import { describeEnd } from "../model/end-messages.ts";
import type { SpendingKey } from "../model/keys.ts";
import type { LeaseAt, OrderedLease, Run, RunRef } from "../model/run.ts";
import { isEarlierPassed } from "../model/steps.ts";
import { decisive } from "../model/whole-status.ts";
import type { PeerConnections } from "../transport/connections.ts";
import { isCut } from "../transport/retries.ts";
import { type Delivered, download } from "./download.ts";
import { type ResultSink, SNAPSHOT, sinkBelow } from "./sink.ts";

/** What one provider has signed about its part of a run. */
export interface SignedResult {
  readonly node: Address;
  readonly statement: ResultStatement;
  /** The node operator's EIP-712 signature: see `resultTypedData`. */
  readonly signature: Hex;
}

/** A verified result: it matches the nodes' signatures, and the digests that the chain has. */
export interface FetchedRun extends Delivered, SignedResult {
  /** Of all providers, by site. The run's own fields are those of the one that decides how it ended. */
  readonly results: readonly SignedResult[];
  /** The nodes that delivered nothing. */
  readonly missing: readonly Address[];
  /** Nodes whose signed result the chain does not have, as when they lack gas. Missing if there are none. */
  readonly unconfirmed?: readonly Address[] | undefined;
  /** Why the run ended, if its node says more than the outcome. It is not signed. */
  readonly ended?: EndReason | undefined;
  /** Unix time until which the node keeps the machine. The chain gets only the last result, when that time is over. */
  readonly keepsUntil?: number | undefined;
  /** Number of the run on a kept machine. Missing for the first. */
  readonly round?: number | undefined;
  /** Set if a provider also keeps a save from before a restart, for as long as the result: see `fetchEarlier`. */
  readonly earlier?: { readonly step?: number | undefined } | undefined;
  /**
   * Set if a restart would not take the result's files. `isCut`: the commands ended in the middle of a save. `hasOutput`: the last good
   * snapshot has other output, which is in the sink's `snapshot/`. No provider has signed that.
   */
  readonly snapshot?:
    | { readonly isCut: boolean; readonly hasOutput: boolean; readonly step?: number | undefined }
    | undefined;
  /** @internal True if the run has gone on from that save. */
  readonly isEarlierPassed?: boolean | undefined;
}

type Result = NonNullable<RunStatus["result"]>;

/** How long the node's last transaction may take to be mined, milliseconds. */
const MINE_MS = 120_000;
const POLL_MS = 500;
/** How long to wait for a node to take the confirmation of a download, milliseconds. */
const CONFIRM_MS = 5_000;

/**
 * Downloads the results of all providers of a run into one sink, and checks the statements, their signatures, the
 * digests on the chain and every part. Skips files that the sink has, so an interrupted download continues with the
 * same sink. Commits the sink only if everything is correct. Throws `RESULT_INVALID` if something is wrong, and
 * `WRONG_STATE` if there is no result, or none yet. Leaves out a provider that ended without a result if another
 * one has one. After the commit it confirms the download, and the providers then keep the result for only one more day.
 */
export async function fetchRun(options: {
  readonly market: Pick<Market, "network" | "lease" | "run">;
  readonly links: Pick<PeerConnections, "ask" | "get" | "openPart">;
  readonly key: SpendingKey;
  /** With its spec, the result can be no larger than that allows. */
  readonly run: RunRef & Partial<Pick<Run, "spec" | "specDigest" | "inputs" | "round">>;
  readonly sink: ResultSink;
  /** Confirms nothing, so the providers keep the result for the full time. Set it if the sink does not save all files for good. */
  readonly isPreview?: boolean | undefined;
  /** Bytes of files done so far and in all. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}): Promise<FetchedRun> {
  const { market, links, key, run, sink, onProgress, signal } = options;
  const failed = new AbortController();
  const until = signal ? AbortSignal.any([signal, failed.signal]) : failed.signal;
  let downloading: Promise<Delivered> | undefined;
  try {
    const found = await signedResults(market, links, run, until);
    const read = (node: Address) => (name: Digest, memory?: Uint8Array) =>
      links.get(node, name, until, memory);
    downloading = download({
      key,
      sink,
      spec: run.spec,
      bundles: new Map(
        found.map(({ site, lease, result }) => [
          site,
          { bundle: result.statement.delivery, read: read(lease.node) },
        ]),
      ),
      hasLogs: true,
      open: links.openPart,
      onProgress,
    });
    const onChain = found.map(({ lease, result, ...rest }) =>
      checkOnChain(market, lease, result, until, rest),
    );
    const [delivered, ...confirmed] = await Promise.all([downloading, ...onChain]);
    const unconfirmed = found.flatMap(({ lease }, at) => (confirmed[at] ? [] : [lease.node]));
    const behind = found.filter(({ status }) => status.newer?.isAtEnd);
    const hasOutput = behind.some(
      ({ status: { output, newer } }) => output && output.digest !== newer?.output?.digest,
    );
    if (hasOutput) {
      const bundles = found.flatMap(({ site, lease, status: { output } }) =>
        output ? [[site, { bundle: output.digest, read: read(lease.node) }] as const] : [],
      );
      const below = sinkBelow(SNAPSHOT, sink, true);
      await download({
        key,
        sink: below,
        spec: run.spec,
        bundles: new Map(bundles),
        open: links.openPart,
        onProgress,
      });
    }
    const isCutShort = behind.some(({ status }) => status.newer?.kind === "cut");
    const missing = run.leases.filter((lease) => !found.some((one) => one.lease === lease));
    if (missing.length > 0) await sink.preserve?.();
    await sink.commit();
    if (!options.isPreview) await Promise.all(found.map((each) => confirmSaved(links, each, until)));
    const results = found.map(({ lease, result }) => ({
      node: lease.node,
      statement: result.statement,
      signature: result.signature,
    }));
    const decides = decisive(results);
    const { ended, keepsUntil, round } = found[results.indexOf(decides)] ?? {};
    const earlier = found.find((one) => one.earlier !== undefined)?.earlier;
    return {
      ...delivered,
      ...decides,
      results,
      missing: missing.map(({ node }) => node),
      ...(unconfirmed.length > 0 && { unconfirmed }),
      ...(ended && { ended }),
      ...(keepsUntil && { keepsUntil }),
      ...(round && { round }),
      ...(behind[0] && { snapshot: { isCut: isCutShort, hasOutput, step: behind[0].status.snapshot?.step } }),
      ...(earlier && {
        earlier: { step: earlier.step },
        isEarlierPassed: found.every((one) => !one.earlier || isEarlierPassed(run, one.site, one)),
      }),
    };
  } catch (error) {
    failed.abort(error);
    await downloading?.catch(() => undefined); // wait until it has stopped writing
    if (!isCut(error) && signal?.aborted !== true) await sink.abort();
    throw error;
  }
}

/** Tells a node that the consumer has its result. Never throws: a node that does not hear it only keeps the result longer. */
async function confirmSaved(
  links: Pick<PeerConnections, "ask">,
  { lease: { node, taskId, index }, result }: { readonly lease: LeaseAt; readonly result: Result },
  signal: AbortSignal,
): Promise<void> {
  const inTime = AbortSignal.any([signal, AbortSignal.timeout(CONFIRM_MS)]);
  const request = { taskId, index, checkpoint: result.statement.delivery };
  await links.ask(node, "kept", request, inTime).catch(() => undefined);
}

/**
 * Returns the results of a run's providers after a check of their signatures. Throws `WRONG_STATE` while a provider still works, or
 * if no provider has a result.
 */
export async function signedResults(
  market: Pick<Market, "network" | "run">,
  links: Pick<PeerConnections, "ask">,
  run: RunRef & Partial<Pick<Run, "inputs" | "spec" | "specDigest" | "round">>,
  signal: AbortSignal,
): ReturnType<typeof resultsOf> {
  const found = await resultsOf(market, links, run, signal);
  await Promise.all(
    found.map(({ lease, result, round }) => requireSigned(market, lease, run, result, round)),
  );
  return found;
}

/** Asks the nodes for their results. Leaves out a silent node if the chain shows that it ended without one. */
async function resultsOf(
  market: Pick<Market, "run">,
  links: Pick<PeerConnections, "ask">,
  { leases }: RunRef,
  signal: AbortSignal,
): Promise<
  readonly {
    readonly site: number;
    readonly lease: LeaseAt;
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
      return [{ site, lease, status: await links.ask(node, "status", { taskId, index }, signal) }];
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
    throw noResult(missing.status);
  return states.flatMap(({ site, lease, status }) => {
    const { result, ended, keepsUntil, round, earlier, attempts } = status;
    return result ? { site, lease, status, result, ended, keepsUntil, round, earlier, attempts } : [];
  });
}

async function requireSigned(
  { network }: Pick<Market, "network">,
  lease: LeaseAt & Pick<OrderedLease, "inputs">,
  run: Partial<Pick<Run, "inputs" | "spec" | "specDigest" | "round">>,
  { statement, signature }: Result,
  round: number | undefined,
): Promise<void> {
  const { taskId, index, node, inputs = run.inputs?.root } = lease;
  if (run.spec !== undefined && round !== run.round) throw differs("round", round ?? 1, run.round ?? 1);
  const sent = round === undefined ? undefined : (run.specDigest ?? (run.spec && specDigest(run.spec)));
  if (sent !== undefined && statement.spec !== sent) throw differs("spec", statement.spec, sent);
  if (statement.taskId !== taskId) throw differs("task", statement.taskId, taskId);
  if (statement.index !== index) throw differs("lease", statement.index, index);
  if (inputs !== undefined && statement.inputs !== inputs) throw differs("inputs", statement.inputs, inputs);
  const signer = await resultSigner(network.deployment, statement, signature);
  if (signer === undefined || !isAddressEqual(signer, node)) throw differs("signer", signer, node);
}

/**
 * Checks that a result is for the ordered spec, and that the chain has no other. Waits until the node's last transaction is
 * mined. Returns false if that does not come: the consumer has paid, and the node's signature binds it all the same.
 */
export async function checkOnChain(
  market: Pick<Market, "lease" | "run">,
  { taskId, index }: LeaseAt,
  { statement }: Result,
  signal: AbortSignal,
  { keepsUntil, round }: Pick<RunStatus, "keepsUntil" | "round"> = {},
): Promise<boolean> {
  const until = keepsUntil === undefined ? Date.now() + MINE_MS : 0;
  let lease = await market.lease(taskId, index);
  while (lease !== undefined && Date.now() < Math.min(until, lease.endsAt * 1000 + MINE_MS)) {
    await pause(POLL_MS, signal);
    lease = await market.lease(taskId, index);
  }
  const { order, leases } = await market.run(taskId);
  const result = leases[index]?.result;
  // Only the first run on a kept machine has an order.
  if (round === undefined && statement.spec !== order.specDigest)
    throw differs("spec", statement.spec, order.specDigest);
  if (lease !== undefined) return false;
  const digest = resultDigest(statement);
  if (digest !== result) throw differs("statement", digest, result);
  return true;
}

function noResult(status: RunStatus): DekuperError {
  if (status.phase === "over") return new DekuperError("WRONG_STATE", describeEnd(status));
  return new DekuperError("WRONG_STATE", `The run is ${status.phase}: there is no result yet.`, {
    retryable: true,
  });
}

const differs = (what: string, got: string | number | undefined, expected: string | number | undefined) =>
  new DekuperError("RESULT_INVALID", `The result has the wrong ${what}.`, {
    details: { what, got: got ?? "none", expected: expected ?? "none" },
  });
