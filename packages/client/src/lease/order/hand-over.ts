/**
 * Sends the task's key to its nodes, which is the last step of a launch. Nodes receive the spec and inputs in encrypted
 * form before the order, and need this key to start the command. Billing has already begun at this point, so delivery is
 * retried, and the new leases are stopped if it keeps failing. A node that gets no key ends its lease within the first minute,
 * unless the client tells it that it is still waiting for the chain.
 */

import { DekuperError, isDekuperError, jobRefOf } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { pause, timeoutSignal } from "../../base/clock.ts";
import { grantBucketAccess } from "../../data/bucket-checkpoints.ts";
import { hasMissedKey } from "../../model/ends.ts";
import { taskKeyOf } from "../../model/keys.ts";
import { leaseKey, type NodeLeaseRef, type OrderedLease, peersOfSite, type Run } from "../../model/run.ts";
import { isDistrust, isUnverified } from "../../model/trust.ts";
import { type OtherKeys, volumeKeysOf } from "../../model/volume-keys.ts";
import { credentialsOf } from "../../task/env/credentials.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { askStatus, isUnreadableResponse, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { Duties } from "../duties.ts";
import type { StartOptions } from "./start-options.ts";

/** How long a node has to accept the task's key. That leaves time to stop its lease within the first minute. */
const KEY_DELIVERY_TIMEOUT_MS = 30_000;
/** How long the delivery is retried while it fails because the chain cannot be read. */
const CHAIN_OUTAGE_TIMEOUT_MS = 180_000;
/** How often to tell a node that its key is coming. It gives up after 20 seconds of silence. */
const KEY_PROMISE_INTERVAL_MS = 5_000;

type KeyDeliveryOptions = Pick<
  StartOptions,
  "market" | "links" | "key" | "noteFor" | "hasNext" | "onProgress" | "onKeyRefused" | "duties" | "signal"
> & {
  readonly run: Run;
  readonly otherKeys?: OtherKeys;
  readonly task?: Pick<StartOptions["task"], "bucket">;
};

/** Runs `confirm`, which may have to wait for the chain, and keeps an order's nodes waiting for their key meanwhile. */
export async function withKeyPromised<Result>(
  { links, signal }: Pick<KeyDeliveryOptions, "links" | "signal">,
  leases: readonly NodeLeaseRef[],
  confirm: () => Promise<Result>,
): Promise<Result> {
  const over = new AbortController();
  const until = signal ? AbortSignal.any([signal, over.signal]) : over.signal;
  const promiseKey = async ({ node, taskId, index }: NodeLeaseRef): Promise<never> => {
    for (;;) {
      await pause(KEY_PROMISE_INTERVAL_MS, until);
      await links
        .ask(node, "status", { taskId, index, awaitsOrder: true }, timeoutSignal(REQUEST_TIMEOUT_MS, until))
        .catch(() => undefined); // the key's delivery reports a node that stays unreachable
    }
  };
  for (const lease of leases) promiseKey(lease).catch(() => undefined); // only an abort ends it
  return confirm().finally(() => over.abort());
}

/** Sends the task's key to the given sites of a newly ordered run. If any node does not accept it, all of them are stopped. */
export async function distributeTaskKey(
  options: KeyDeliveryOptions,
  sites: readonly number[],
): Promise<void> {
  const { market, run, signal, duties = new Duties(run.taskId) } = options;
  const hired = sites.flatMap((site) => run.leases[site] ?? []);
  await Promise.all(
    hired.map(async ({ taskId, index, node, provider }, at) => {
      let wasSent = false;
      const onFailure = (error: unknown): void => {
        wasSent ||= !isWithheld(error);
      };
      const giveUp = async (cause?: DekuperError): Promise<never> => {
        await options.onKeyRefused?.(hired);
        await market.stopLeases(
          taskId,
          hired.map(({ index }) => index),
        );
        if (cause !== undefined && isWithheld(cause))
          throw new DekuperError(
            "NODE_UNTRUSTED",
            `${cause.message} Its billing was stopped. ${describeKeyExposure(run, wasSent)}`,
            { details: { ...cause.details, taskId }, cause, retryable: true },
          );
        throw new DekuperError(
          "PEER_UNREACHABLE",
          `${provider} got the order but did not accept the task's key. The run was stopped, and you got the rest of the money back.`,
          { details: { taskId, node }, cause, hint: "Run the task again on another node." },
        );
      };
      const send = () => sendTaskKey(options, sites[at] ?? 0, onFailure);
      const isInTime = await withKeyPromised(options, [{ taskId, index, node }], send).catch(
        async (cause) => {
          signal?.throwIfAborted();
          // A refused node must not keep its lease by claiming that it has the key.
          return (!isWithheld(cause) && (await hasKey(options, { taskId, index, node }))) || giveUp(cause);
        },
      );
      if (!isInTime) await giveUp();
      const bucket = options.task?.bucket;
      // The run's watch retries this.
      if (bucket !== undefined)
        await duties.attempt({ type: "bucket-grant", lease: leaseKey({ taskId, index }) }, () =>
          grantBucketAccess({ ...options, bucket }, { taskId, index, node }),
        );
    }),
  );
}

const isWithheld = (error: unknown): boolean => isDistrust(error) || isUnverified(error);

function describeKeyExposure(run: Run, wasSent: boolean): string {
  if (!wasSent) return "It did not get the task's key.";
  const secrets = new Intl.ListFormat("en").format(credentialsOf(run));
  return `An earlier attempt may have given it the task's key${secrets && `, so rotate ${secrets}`}.`;
}

/** Checks whether a node received the key even though its confirmation did not arrive. */
async function hasKey({ links }: KeyDeliveryOptions, lease: NodeLeaseRef): Promise<boolean> {
  return askStatus(links, lease).then(
    (status) => status.phase !== "waiting" && !hasMissedKey(status),
    () => false, // the caller reports why the delivery failed
  );
}

/** Returns what the node of a lease needs to start the run's command. */
export async function buildStartRequest(
  { key, otherKeys, noteFor, hasNext }: Pick<KeyDeliveryOptions, "key" | "otherKeys" | "noteFor" | "hasNext">,
  run: Run,
  lease: OrderedLease,
) {
  const { node, sealedSpec, volumes, inputs = run.inputs?.root } = lease;
  const { salt } = run.spec;
  return {
    ...jobRefOf(lease),
    ...(hasNext?.() && { hasNext: true }),
    salt,
    spec: sealedSpec,
    key: bytesToHex(taskKeyOf(key, salt).reveal()),
    ...(inputs && { inputs }),
    ...(run.secrets && { secrets: [...run.secrets] }),
    ...(volumes && { volumes: await volumeKeysOf(key, node, volumes, otherKeys) }),
    ...(noteFor && { note: await noteFor(run, run.leases.indexOf(lease)) }),
  };
}

/** Repeats `offerTaskKey` until it succeeds, and throws the node's error once the time is up. */
export async function sendTaskKey(
  options: KeyDeliveryOptions,
  site: number,
  onFailure?: (error: unknown) => void,
): Promise<boolean> {
  const { run, signal, duties = new Duties(run.taskId) } = options;
  const lease = run.leases[site];
  if (lease === undefined) return true;
  const duty = { type: "key-delivery", lease: leaseKey(lease) } as const;
  const beganAt = Date.now();
  let isInTime = true;
  const offer = async (): Promise<void> => {
    isInTime = await offerTaskKey(options, site);
  };
  const outcome = await duties.persist(duty, offer, {
    signal,
    mayRetry: (error) => {
      onFailure?.(error);
      const isOutage = isUnverified(error) || isDekuperError(error, "RPC_UNAVAILABLE");
      const timeoutMs = isOutage ? CHAIN_OUTAGE_TIMEOUT_MS : KEY_DELIVERY_TIMEOUT_MS;
      return !isDistrust(error) && Date.now() - beganAt < timeoutMs;
    },
  });
  if (outcome.kind === "done") return isInTime;
  duties.withdraw(duty);
  throw outcome.kind === "failed" ? outcome.error : signal?.reason;
}

/**
 * Sends the task's key and the list of the run's other nodes to one site. It succeeds if the node confirms or its lease has
 * ended, and returns false if the key has come too late. Idempotent: a node applies only what is new.
 */
export async function offerTaskKey(options: KeyDeliveryOptions, site: number): Promise<boolean> {
  const { market, links, run, onProgress, signal } = options;
  const lease = run.leases[site];
  if (lease === undefined) return true;
  const { taskId, index, node, checkpoint, output, reached, fallback } = lease;
  const members = peersOfSite(run, site);
  const request = {
    ...(await buildStartRequest(options, run, lease)),
    ...(checkpoint && { checkpoint }),
    ...(output && { output }),
    ...(reached && { reached }),
    ...(fallback && { fallback }),
    ...(members.length > 0 && { members }),
  };
  try {
    const status = await connectionsFor(links, run.choice).ask(
      node,
      "start",
      request,
      timeoutSignal(REQUEST_TIMEOUT_MS, signal),
    );
    if (hasMissedKey(status)) return false;
  } catch (error) {
    signal?.throwIfAborted();
    if (isWithheld(error)) throw error;
    // An unreadable response means that the node probably has the key. If it is still waiting, `watchRun` resends the key.
    if (!isUnreadableResponse(error)) {
      // Stop retrying if the lease has ended; a node that answers says why. Check the task too, because a lagging RPC may not
      // have it yet.
      if ((await market.task(taskId)) !== undefined && (await market.lease(taskId, index)) === undefined)
        return !isConnectionFailure(error) || (await market.run(taskId)).leases[index]?.state !== "left";
      throw error;
    }
  }
  onProgress?.({ step: "started", taskId, node });
  return true;
}
