/**
 * Gets a node ready before the order, so that this time is not billed. The client polls with `prepare` requests while the
 * node creates the pods, and uploads the task's data in parallel. Polling also acts as a keep-alive, because a node
 * deletes the pods of a client that goes silent.
 */

import {
  DekuperError,
  envelopeOf,
  type InputLinks,
  isDekuperError,
  isSplit,
  type LeaseRef,
  leaseInputBytes,
  loadingSeconds,
  locationPrefix,
  type Message,
  msg,
  onCommandLine,
  refusalMessage,
  siteOf,
  toleratedAbsenceSeconds,
  withoutSubject,
} from "@dekuper/protocol";
import type { Hex } from "viem";
import { pause } from "../../base/clock.ts";
import type { Market } from "../../chain/market.ts";
import { volumesForOffer } from "../../data/volumes/project.ts";
import type { SpendingKey } from "../../model/keys.ts";
import type { FoundOffer } from "../../model/offer.ts";
import { isUnverified } from "../../model/trust.ts";
import type { LeaseVolumes } from "../../model/volume-keys.ts";
import { needsHubLinks } from "../../task/sources/hub-token.ts";
import type { PreparedTask } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import { HubLinkSupplier } from "../upload/hub-links.ts";
import { sendTask } from "../upload/inputs.ts";
import { type ProjectUploadContext, sendProject } from "../upload/volumes.ts";
import type { StartProgress } from "./start-options.ts";

/** The polling interval while a node prepares. It grows slowly to `POLL_MS`, because most pods are ready within seconds. */
const FIRST_POLL_MS = 100;
const POLL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 15_000;
/** How long a node may take to get ready while no data is being uploaded. The limit is shorter if it has the image. */
const READY_TIMEOUT_MS = { withImage: 3 * 60_000, withoutImage: 15 * 60_000, furtherWorker: 3_000 } as const;
/** How long a node may be unreachable, unless its preparation has already taken longer. */
const UNREACHABLE_TIMEOUT_MS = 30_000;
/** How long a node's RPC may take to show a new deposit. */
const MAX_RPC_LAG_MS = 15_000;

/** How often to ping a ready node while others are still preparing. It deletes the pods if its client goes silent. */
const KEEP_ALIVE_INTERVAL_MS = 20_000;

export interface PrepareNodeOptions extends Partial<Pick<ProjectUploadContext, "otherKeys">> {
  readonly market?: Pick<Market, "runs"> & Partial<Pick<Market, "network" | "token">>;
  readonly links: Pick<PeerConnections, "ask" | "put"> & Partial<Pick<PeerConnections, "get">>;
  /** Needed for a task with a `project`, as are `market` and `links.get`. */
  readonly key?: SpendingKey;
  readonly offer: FoundOffer;
  readonly lease: LeaseRef;
  /** @internal */
  readonly ticket?: Hex | undefined;
  readonly task: Pick<
    PreparedTask,
    "order" | "spec" | "sealedSpec" | "inputs" | "borrowed" | "signInputs" | "hubLogin" | "project" | "choice"
  >;
  /** Places the order while the node is still loading data into the pods, because another provider is billing in the meantime. */
  readonly isHurried?: boolean | undefined;
  /** @internal */
  readonly onAdmitted?: (() => Promise<void>) | undefined;
  readonly onProgress?: ((progress: StartProgress) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Has a node create the pods while the spec and inputs upload. Returns the lease's volumes when both are done. Idempotent. */
export async function prepareNode(from: PrepareNodeOptions): Promise<LeaseVolumes | undefined> {
  const ended = new AbortController();
  const signal = from.signal ? AbortSignal.any([from.signal, ended.signal]) : ended.signal;
  const links = connectionsFor(from.links, from.task.choice);
  await trustOf(from).require(from.offer.node, from.task.choice); // the offer may be hours old
  try {
    const options = { ...from, links, signal };
    const upload = new Upload(options);
    const hub = hubSupplierFor(options);
    await waitUntilReady(options, upload, hub).catch((error: unknown) => {
      if (hub === undefined || needsHubLinks(from.task.spec) || !isDownloadFailure(error)) throw error;
      // The task gives its provider the token in any case, so only the unbilled download is lost.
      const { node, provider } = from.offer;
      const warning = `The download through signed links failed, so ${provider} will try with the task's HF_TOKEN, on paid time (${failureReasonOf(error).replace(/\.$/, "")}).`;
      from.onProgress?.({ step: "preparing", node, provider, doing: "continuing without links", warning });
      return waitUntilReady(options, upload);
    });
    return upload.volumes;
  } finally {
    ended.abort(new DekuperError("TIMED_OUT", "The node is not being prepared any more."));
  }
}

function hubSupplierFor({ task, signal }: PrepareNodeOptions): HubLinkSupplier | undefined {
  if (task.hubLogin !== undefined)
    return new HubLinkSupplier(task.spec.remoteInputs ?? [], task.hubLogin, { signal });
  if (!needsHubLinks(task.spec)) return undefined;
  throw new DekuperError("INPUT_MISSING", "The run's private inputs need your login for Hugging Face.", {
    hint: msg`Use the machine that started the run, or resume ${onCommandLine("with `dekuper run TASK --resume`", "it")}.`,
  });
}

const isDownloadFailure = (error: unknown): error is DekuperError =>
  isDekuperError(error) &&
  (error.details.reason === "inputs-unfit" || String(error.details.from).startsWith("hf:"));

/** Keeps a prepared node's pods alive until `done` is aborted, which happens when the other providers are ready too. */
export async function keepReady(from: PrepareNodeOptions, done: AbortSignal): Promise<void> {
  while (!done.aborted) {
    await pause(KEEP_ALIVE_INTERVAL_MS, done).catch(() => undefined); // an abort ends the loop
    if (!done.aborted)
      await connectionsFor(from.links, from.task.choice)
        .ask(from.offer.node, "prepare", buildPrepareRequest(from), done)
        .catch(() => undefined); // if the node has dropped its pods, the request for its quote fails
  }
}

const buildPrepareRequest = ({ task, lease, offer, ticket }: PrepareNodeOptions) => ({
  order: task.order,
  index: lease.index,
  envelope: envelopeOf(task.spec),
  ...(task.spec.remoteInputs?.some(isSplit) && { site: siteOf(task.spec, lease.index) }),
  ...(needsHubLinks(task.spec) && { hubLinks: [] }),
  ...(offer.interruptible && { acceptsInterruption: true }),
  ...(offer.hasQueue && ticket && { ticket }),
});

/** Uploads a task's data, and uploads it again if the node loses it. */
class Upload {
  isDone = false;
  /** When the upload last made progress, in Unix milliseconds. */
  movedAt = Date.now();
  /** Settles when the current transfer ends. */
  running: Promise<void> | undefined;
  volumes: LeaseVolumes | undefined;
  private failure: { readonly error: unknown } | undefined;
  private readonly from: PrepareNodeOptions;

  constructor(from: PrepareNodeOptions) {
    this.from = from;
  }

  /** Does nothing while a transfer is running. */
  begin(): void {
    if (this.running !== undefined) return;
    this.isDone = false;
    this.running = this.send()
      .then(() => {
        this.isDone = true;
      })
      .catch((error: unknown) => {
        // `NOT_FOUND` means that the node dropped this order to prepare another from the same account. It will ask for the
        // data again. An upload also resumes once the endorsements can be read again.
        if (!isDekuperError(error, "NOT_FOUND") && !isUnverified(error)) this.failure = { error };
      })
      .finally(() => {
        this.running = undefined;
      });
  }

  /** Lets a transfer begin again that failed while the node was unreachable. */
  resume(): void {
    if (isConnectionFailure(this.failure?.error)) this.failure = undefined;
  }

  /** Throws the error that ended a transfer. */
  requireFine(): void {
    if (this.failure !== undefined) throw this.failure.error;
  }

  private async send(): Promise<void> {
    const { links, key, offer, lease, task, onProgress, signal } = this.from;
    const { node, provider } = offer;
    const options = {
      signal,
      onProgress: (sent: number, total: number) => {
        this.movedAt = Date.now();
        onProgress?.({ step: "sending", node, provider, sent, total });
      },
    };
    const volumes = volumesForOffer(task.project, offer);
    if (volumes === undefined || key === undefined) await sendTask(links, node, lease, task, options);
    else this.volumes = await sendProject({ ...this.from, node, volumes } as ProjectUploadContext, options);
  }
}

async function waitUntilReady(
  from: PrepareNodeOptions,
  upload: Upload,
  hub?: HubLinkSupplier,
): Promise<void> {
  const { links, offer, task, onProgress, signal } = from;
  const { node, provider } = offer;
  const request = buildPrepareRequest(from);
  let inputLinks: InputLinks | undefined;
  let began = Date.now();
  const mostMs =
    (offer.hasImage ? READY_TIMEOUT_MS.withImage : READY_TIMEOUT_MS.withoutImage) +
    READY_TIMEOUT_MS.furtherWorker * (request.envelope.workers - 1);
  // Only the node knows the size of its downloads and volumes. Like saved files, they are bounded by the task's storage.
  const { envelope } = request;
  const isOpenEnded =
    (envelope.remoteInputs ?? envelope.mounts ?? task.project ?? task.spec.after) !== undefined;
  const inputBytes = isOpenEnded ? envelope.resources.storageMiB * 2 ** 20 : envelope.inputBytes;
  const mostBytes = leaseInputBytes({ ...envelope, inputBytes });
  let said = "";
  const lines = new Set<string>();
  let reachedAt = began;
  let admittedAt = began;
  let isCutOff = false;
  let isAdmitted = false;
  for (let wait = FIRST_POLL_MS; ; wait = Math.min(POLL_MS, wait + wait / 40)) {
    if (!isCutOff) {
      upload.requireFine();
      if (hub?.failure !== undefined) throw hub.failure;
    }
    const hubLinks = hub?.take();
    try {
      const until = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), ...(signal ? [signal] : [])]);
      const answer = await links.ask(
        node,
        "prepare",
        { ...request, ...(inputLinks && { inputLinks }), ...(hubLinks && { hubLinks }) },
        until,
      );
      if ("refused" in answer && answer.refused.reason === "balance" && Date.now() - began < MAX_RPC_LAG_MS) {
        await pause(POLL_MS, signal);
        continue;
      }
      if ("refused" in answer) {
        const why = refusalMessage(answer.refused, (await from.market?.token?.())?.symbol);
        throw nodeNotReadyError(offer, why, answer.refused.reason);
      }
      if (isCutOff) {
        // The time without contact does not count against the node.
        began = Date.now() - Math.max(0, reachedAt - Math.max(began, upload.movedAt));
        upload.resume();
        hub?.resume();
        isCutOff = false;
      }
      reachedAt = Date.now();
      if (answer.isQueued === true)
        began = admittedAt = reachedAt; // time in the queue does not count against the node
      else if (!upload.isDone || answer.lacksData === true) upload.begin(); // a node accepts data only for orders that it knows
      if (!isAdmitted && answer.isQueued !== true) {
        isAdmitted = true;
        await from.onAdmitted?.();
      }
      // While the node downloads inputs, it may take as long as it makes progress.
      if (answer.doing !== said && request.envelope.remoteInputs !== undefined) began = reachedAt;
      // So may a local market or a lab, which installs torch for its first GPU task. A stranger could hold up a launch that way. Only new lines
      // count, because a pod that keeps failing alternates between the same ones.
      if ((from.market?.network?.local || from.market?.network?.lab) && !lines.has(answer.doing)) {
        lines.add(answer.doing);
        began = reachedAt;
      }
      if (answer.doing !== said) onProgress?.({ step: "preparing", node, provider, doing: answer.doing });
      said = answer.doing;
      if ((answer.isReady || (from.isHurried && answer.isLoading)) && upload.isDone) return;
      hub?.want(answer.wantsHubLinks);
      if (hub && answer.wantsHubLinks) wait = FIRST_POLL_MS;
      // A link is no progress, because a node that cannot reach the Hub asks for one at every retry.
      if (hubLinks?.some((link) => "bytes" in link)) began = reachedAt;
      inputLinks = answer.wantsLinks && (await task.signInputs?.(answer.wantsLinks));
      if (inputLinks !== undefined) {
        began = reachedAt;
        continue;
      }
      const loadingMs = answer.isLoading ? 1000 * loadingSeconds(mostBytes) : 0;
      if (reachedAt - Math.max(began, upload.movedAt) > mostMs + loadingMs)
        throw nodeNotReadyError(offer, `it was not ready in time: "${answer.doing}"`);
    } catch (error) {
      signal?.throwIfAborted();
      const mayPass = isConnectionFailure(error) || isUnverified(error);
      const toleratedMs = from.isHurried
        ? 0
        : 1000 * toleratedAbsenceSeconds((reachedAt - admittedAt) / 1000);
      if (!mayPass || Date.now() - reachedAt > Math.max(UNREACHABLE_TIMEOUT_MS, toleratedMs)) throw error;
      isCutOff = true;
    }
    const pausedAt = Date.now();
    await Promise.race([pause(wait, signal), ...(upload.running ? [upload.running] : [])]);
    isCutOff ||= Date.now() - pausedAt > UNREACHABLE_TIMEOUT_MS; // this machine was asleep
  }
}

/** Makes the error for a node that fails before the order. `reason` is set if the node itself refused. */
export const nodeNotReadyError = (
  { node, provider }: FoundOffer,
  why: Message,
  reason?: string,
): DekuperError =>
  new DekuperError("NO_NODE_FITS", msg`${locationPrefix(provider)}${why}.`, {
    details: { node, ...(reason && { reason }) },
  });

/** Returns the reason for a provider's failure, without the provider's name. */
export const failureReasonOf = (error: Error): string =>
  isDekuperError(error, "NO_NODE_FITS") ? withoutSubject(error.parts.message) : error.message;
