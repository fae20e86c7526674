import { HAND_OVER_SECONDS, isDekuperError, type TaskSpec } from "@dekuper/protocol";
import { poll } from "../../base/polling.ts";
import { fetchRun } from "../../data/fetch-result.ts";
import { fetchSpec } from "../../data/fetch-spec.ts";
import { OUTPUT_PREFIX, type ResultSink } from "../../data/sink.ts";
import { isBillingStopped } from "../../lease/order/stop.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { Signer } from "../../transport/signer.ts";
import type { Account } from "../account.ts";
import { type RunRecord, stopRequestOf } from "../record.ts";
import { CONTROLLER_PATHS } from "./brief.ts";
import { hasRemoteController } from "./control.ts";

/** Waits for a run's controller to end. Returns false immediately if the controller still has a run to supervise. */
export async function untilControllerEnds(
  account: Account,
  { controller }: RunRecord,
  signal?: AbortSignal,
): Promise<boolean> {
  const { lease } = controller ?? {};
  if (lease === undefined) return true;
  const runs = (await account.recent()).filter((other) => other.controller?.lease?.taskId === lease.taskId);
  if (runs.some((run) => hasRemoteController(run) && run.end === undefined && !stopRequestOf(run)))
    return false;
  const hasEnded = () => isBillingStopped(account.access().market, lease);
  return (
    (await poll(hasEnded, {
      everyMs: 1_000,
      forMs: HAND_OVER_SECONDS * 1_000,
      signal,
      clock: account.host.clock,
    })) === true
  );
}

/** Returns the size limit of a controller's output. Unless it is recorded, the node's spec has it, which the order vouches for. */
async function outputLimitsOf(
  signer: Signer,
  lease: NodeLeaseRef,
  recordedBytes: number | undefined,
  signal?: AbortSignal,
): Promise<Pick<TaskSpec, "workers" | "output"> | undefined> {
  if (recordedBytes !== undefined) return { workers: 1, output: { maxBytes: recordedBytes } };
  const { order } = await signer.market.run(lease.taskId);
  return fetchSpec({ ...signer, lease, order, signal });
}

/**
 * Downloads the copies that a controller held when it ended: the run's result, and a checkpoint that providers may no
 * longer have. Returns false if there is nothing new. The copies can be large, so call this only if the run's providers
 * have failed.
 */
export async function fetchControllerCopies(
  account: Account,
  record: RunRecord | undefined,
  signal?: AbortSignal,
): Promise<boolean> {
  const { files, locks } = account.host;
  const { lease, isHere, isInherited, maxOutputBytes } = record?.controller ?? {};
  if (record === undefined || lease === undefined || isHere || isInherited || !files.inherit) return false;
  if (!(await untilControllerEnds(account, record, signal))) return false;
  const access = account.access(record.parent);
  const prefix = `${OUTPUT_PREFIX}${CONTROLLER_PATHS.held(record.id)}/`;
  const isOwn = (path: string) => path.startsWith(prefix);
  const run = { taskId: lease.taskId, leases: [lease] };
  const fetch = async (sink: ResultSink): Promise<string> => {
    const own: ResultSink = {
      begin: (salt) => sink.begin(salt),
      has: async (file) => !isOwn(file.path) || sink.has(file),
      expect: (bytes) => sink.expect?.(bytes),
      limit: async (maxBytes, missingBytes) => sink.limit?.(maxBytes, missingBytes),
      file: (file) => sink.file(file),
      link: (path, ...rest) => (isOwn(path) ? sink.link(path, ...rest) : undefined),
      makeFolder: (path, ...rest) => (isOwn(path) ? sink.makeFolder(path, ...rest) : undefined),
      commit: () => sink.commit(),
      abort: () => sink.abort(),
    };
    const limits = await outputLimitsOf(access, lease, maxOutputBytes, signal);
    await fetchRun({ ...access, run, limits, sink: own, isPreview: true, signal });
    return prefix;
  };
  const release = await locks.take(`held ${record.id}`, { signal });
  try {
    const folder = await files.inherit(record, fetch);
    await account.update(record.id, ({ controller, ...now }) => ({
      ...now,
      folder: now.folder ?? folder,
      controller: controller && { ...controller, isInherited: true },
    }));
    return true;
  } catch (error) {
    signal?.throwIfAborted();
    // The controller's node is lost too, has deleted the files, or sends invalid ones. The run must do without them.
    if (isDekuperError(error) && error.code !== "DISK_FULL" && error.code !== "PATH_INVALID") return false;
    throw error;
  } finally {
    release();
  }
}
