/**
 * Sends the task's key to its nodes, which is the last step of a launch. Nodes receive the spec and inputs in encrypted
 * form before the order, and need this key to start the command. Billing has already begun at this point, so delivery is
 * retried, and the new leases are stopped if it keeps failing.
 */

import { DekuperError } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { timeoutSignal } from "../../base/clock.ts";
import { grantBucketAccess } from "../../data/bucket-checkpoints.ts";
import { taskKeyOf } from "../../model/keys.ts";
import { leaseKey, type NodeLeaseRef, type OrderedLease, peersOfSite, type Run } from "../../model/run.ts";
import { isDistrust, isUnverified } from "../../model/trust.ts";
import { type OtherKeys, volumeKeysOf } from "../../model/volume-keys.ts";
import { credentialsOf } from "../../task/env/credentials.ts";
import { askStatus, isUnreadableResponse, REQUEST_TIMEOUT_MS } from "../../transport/status.ts";
import { connectionsFor } from "../../transport/trust-gate.ts";
import { Duties } from "../duties.ts";
import type { StartOptions } from "./start-options.ts";

/** How long a node has to accept the task's key after the order. */
const KEY_DELIVERY_TIMEOUT_MS = 180_000;

type KeyDeliveryOptions = Pick<
  StartOptions,
  "market" | "links" | "key" | "noteFor" | "onProgress" | "duties" | "signal"
> & {
  readonly run: Run;
  readonly otherKeys?: OtherKeys;
  readonly task?: Pick<StartOptions["task"], "bucket">;
};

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
      await sendTaskKey(options, sites[at] ?? 0, onFailure).catch(async (cause) => {
        signal?.throwIfAborted();
        // A refused node must not keep its lease by claiming that it has the key.
        if (!isWithheld(cause) && (await hasKey(options, { taskId, index, node }))) return;
        await market.stopLeases(
          taskId,
          hired.map(({ index }) => index),
        );
        if (isWithheld(cause))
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
      });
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
    ({ phase }) => phase !== "waiting",
    () => false, // the caller reports why the delivery failed
  );
}

/** Returns what the node of a lease needs to start the run's command. */
export async function buildStartRequest(
  { key, otherKeys, noteFor }: Pick<KeyDeliveryOptions, "key" | "otherKeys" | "noteFor">,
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

/** Repeats `offerTaskKey` until it succeeds, and throws the node's error after three minutes. */
export async function sendTaskKey(
  options: KeyDeliveryOptions,
  site: number,
  onFailure?: (error: unknown) => void,
): Promise<void> {
  const { run, signal, duties = new Duties(run.taskId) } = options;
  const lease = run.leases[site];
  if (lease === undefined) return;
  const duty = { type: "key-delivery", lease: leaseKey(lease) } as const;
  const until = Date.now() + KEY_DELIVERY_TIMEOUT_MS;
  const outcome = await duties.persist(duty, () => offerTaskKey(options, site), {
    signal,
    mayRetry: (error) => {
      onFailure?.(error);
      return !isDistrust(error) && Date.now() < until;
    },
  });
  if (outcome.kind === "done") return;
  duties.withdraw(duty);
  throw outcome.kind === "failed" ? outcome.error : signal?.reason;
}

/**
 * Sends the task's key and the list of the run's other nodes to one site. It succeeds if the node confirms or its lease has
 * ended. Idempotent: a node applies only what is new.
 */
export async function offerTaskKey(options: KeyDeliveryOptions, site: number): Promise<void> {
  const { market, links, run, onProgress, signal } = options;
  const lease = run.leases[site];
  if (lease === undefined) return;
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
    await connectionsFor(links, run.choice).ask(
      node,
      "start",
      request,
      timeoutSignal(REQUEST_TIMEOUT_MS, signal),
    );
  } catch (error) {
    signal?.throwIfAborted();
    if (isWithheld(error)) throw error;
    // An unreadable response means that the node probably has the key. If it is still waiting, `watchRun` resends the key.
    if (!isUnreadableResponse(error)) {
      // Stop retrying if the lease has ended; its status says why. Check the task too, because a lagging RPC may not have it
      // yet.
      if ((await market.task(taskId)) !== undefined && (await market.lease(taskId, index)) === undefined)
        return;
      throw error;
    }
  }
  onProgress?.({ step: "started", taskId, node });
}
