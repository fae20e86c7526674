import { DekuperError } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { within } from "../../base/clock.ts";
import { backoff, retry } from "../../base/polling.ts";
import { grantBucket } from "../../data/bucket-checkpoints.ts";
import { taskKeyOf } from "../../model/keys.ts";
import { type LeaseAt, membersFor, type OrderedLease, type Run } from "../../model/run.ts";
import { type OtherKeys, volumeKeysOf } from "../../model/volume-keys.ts";
import { askStatus, isUnreadable, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import type { StartOptions } from "./start-options.ts";

/** Time for a hired node to accept the key, in milliseconds. */
const HAND_OVER_MS = 180_000;

type HandOverOptions = Pick<
  StartOptions,
  "market" | "links" | "key" | "noteFor" | "onProgress" | "signal"
> & {
  readonly run: Run;
  readonly otherKeys?: OtherKeys;
  readonly task?: Pick<StartOptions["task"], "bucket">;
};

/** Gives the task's key to these sites of a run that was just ordered. If a node does not accept it, all of them are stopped. */
export async function handOver(options: HandOverOptions, sites: readonly number[]): Promise<void> {
  const { market, run, signal } = options;
  const hired = sites.flatMap((site) => run.leases[site] ?? []);
  await Promise.all(
    hired.map(async ({ taskId, index, node, provider }, at) => {
      await giveKey(options, sites[at] ?? 0).catch(async (cause) => {
        signal?.throwIfAborted();
        if (await hasKey(options, { taskId, index, node })) return;
        await market.stopLeases(
          taskId,
          hired.map(({ index }) => index),
        );
        throw new DekuperError(
          "PEER_UNREACHABLE",
          `${provider} got the order but did not accept the task's key. The run was stopped, and you got the rest of the money back.`,
          { details: { taskId, node }, cause, hint: "Run the task again on another node." },
        );
      });
      const bucket = options.task?.bucket;
      // `watchRun` tries again, and tells of a failure.
      if (bucket !== undefined)
        await grantBucket({ ...options, bucket }, { taskId, index, node }).catch(() => undefined);
    }),
  );
}

/** Tells whether a node has taken the key, although no confirmation arrived. */
async function hasKey({ links }: HandOverOptions, lease: LeaseAt): Promise<boolean> {
  return askStatus(links, lease).then(
    ({ phase }) => phase !== "waiting",
    () => false,
  );
}

/** Returns what the node of a lease needs to start the run's command. */
export async function handOverOf(
  { key, otherKeys, noteFor }: Pick<HandOverOptions, "key" | "otherKeys" | "noteFor">,
  run: Run,
  lease: OrderedLease,
) {
  const { taskId, index, node, sealedSpec, volumes, inputs = run.inputs?.root } = lease;
  const { salt } = run.spec;
  return {
    taskId,
    index,
    salt,
    spec: sealedSpec,
    key: bytesToHex(taskKeyOf(key, salt).reveal()),
    ...(inputs && { inputs }),
    ...(run.secrets && { secrets: [...run.secrets] }),
    ...(volumes && { volumes: await volumeKeysOf(key, node, volumes, otherKeys) }),
    ...(noteFor && { note: await noteFor(run, run.leases.indexOf(lease)) }),
  };
}

/**
 * Gives the task's key to the node of one site, and tells it who the run's other nodes are. Repeats this until the
 * node confirms, or its lease is over. Throws the node's error after three minutes. Safe to repeat: a node only
 * takes what is new.
 */
export async function giveKey(options: HandOverOptions, site: number): Promise<void> {
  const { market, links, run, onProgress, signal } = options;
  const lease = run.leases[site];
  if (lease === undefined) return;
  const { taskId, index, node, checkpoint, output, reached, fallback } = lease;
  const members = membersFor(run, site);
  const request = {
    ...(await handOverOf(options, run, lease)),
    ...(checkpoint && { checkpoint }),
    ...(output && { output }),
    ...(reached && { reached }),
    ...(fallback && { fallback }),
    ...(members.length > 0 && { members }),
  };
  const give = async (): Promise<void> => {
    try {
      await links.ask(node, "start", request, within(REQUEST_TIMEOUT_MS, signal));
    } catch (error) {
      signal?.throwIfAborted();
      // The node has answered, and may well have the key. `watchRun` gives it again to a node that still waits.
      if (!isUnreadable(error)) {
        // The lease is over, and its status says why. An RPC that lags behind may not know the task yet.
        if ((await market.task(taskId)) !== undefined && (await market.lease(taskId, index)) === undefined)
          return;
        throw error;
      }
    }
    onProgress?.({ step: "started", taskId, node });
  };
  await retry(give, { everyMs: backoff(100, 2_000), forMs: HAND_OVER_MS, mayPass: () => true, signal });
}
