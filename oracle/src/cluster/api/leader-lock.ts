import { DekuperError } from "@dekuper/protocol";
import type { V1Lease } from "@kubernetes/client-node";
import type { Hex } from "viem";
import type { LeaderLock } from "../driver.ts";
import { labels, MANAGED_BY } from "../objects/names.ts";
import { ignoreIfGone, isConflict } from "./api-errors.ts";
import { type AsJson, type KubernetesApi, objectPath } from "./kubernetes-api.ts";

/** The namespace for objects that do not belong to a lease. */
export const SYSTEM_NAMESPACE = "dekuper-system";
/** A leader lock's name is this prefix followed by the node's address. */
export const LOCK_PREFIX = "node-";
const LOCK_DURATION_SECONDS = 30;
const RENEW_INTERVAL_MS = 10_000;
const MAX_WRITE_ATTEMPTS = 4;

/**
 * Acquires the leader lock, a `coordination.k8s.io` Lease named after the node. The instance that held it can reacquire it
 * immediately. Any other instance must wait until it has gone unrenewed for `LOCK_DURATION_SECONDS`, by the API server's clock.
 */
export async function acquireLeaderLock(
  api: KubernetesApi,
  { node, instanceId }: { node: Hex; instanceId: string },
  signal: AbortSignal,
): Promise<LeaderLock> {
  await api.apply(
    {
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name: SYSTEM_NAMESPACE, labels: { [labels.managedBy]: MANAGED_BY } },
    },
    signal,
  );
  const lock = new HeldLock(api, node, instanceId);
  await lock.take(signal);
  return lock;
}

/** Tells whether a lock has not expired. `now` is in milliseconds, by the API server's clock. */
export function isLockHeld({ spec }: AsJson<V1Lease>, now: number): boolean {
  return Date.parse(spec?.renewTime ?? "") + (spec?.leaseDurationSeconds ?? 0) * 1000 > now;
}

class HeldLock implements LeaderLock {
  private readonly api: KubernetesApi;
  private readonly node: Hex;
  private readonly instanceId: string;
  private readonly ended = new AbortController();
  readonly lost = this.ended.signal;
  private timer: NodeJS.Timeout | undefined;

  constructor(api: KubernetesApi, node: Hex, instanceId: string) {
    this.api = api;
    this.node = node;
    this.instanceId = instanceId;
  }

  async take(signal: AbortSignal): Promise<void> {
    await this.write(signal);
    this.timer = setInterval(() => void this.renew(), RENEW_INTERVAL_MS);
    this.timer.unref();
  }

  async release(): Promise<void> {
    clearInterval(this.timer);
    const signal = AbortSignal.timeout(5_000);
    try {
      const lease = await this.read(signal);
      if (lease?.spec?.holderIdentity !== this.instanceId) return;
      await this.api.replace({ ...lease, spec: { ...lease.spec, leaseDurationSeconds: 1 } }, signal);
    } catch {
      return; // the lock will expire on its own
    }
  }

  private async renew(): Promise<void> {
    try {
      await this.write(AbortSignal.timeout(RENEW_INTERVAL_MS));
    } catch (error) {
      const taken = error instanceof DekuperError && error.code === "LEADER_LOCK_HELD";
      // The lock is lost only to another holder, not because the API server does not answer.
      if (taken) this.ended.abort(error);
    }
  }

  /** Repeats a write after a conflict, because an earlier write of ours that timed out may have arrived after all. */
  private async write(signal: AbortSignal): Promise<void> {
    for (let write = 1; ; write += 1) {
      try {
        return await this.writeOnce(signal);
      } catch (error) {
        if (!isConflict(error)) throw error;
        if (write === MAX_WRITE_ATTEMPTS) throw this.held("unknown");
      }
    }
  }

  private async writeOnce(signal: AbortSignal): Promise<void> {
    const now = new Date(await this.api.clock(signal)).toISOString().replace("Z", "000Z");
    const current = await this.read(signal);
    const spec = {
      holderIdentity: this.instanceId,
      leaseDurationSeconds: LOCK_DURATION_SECONDS,
      renewTime: now,
    };
    if (current === undefined) {
      await this.api.create({ ...this.object(), spec }, signal);
    } else {
      this.requireFree(current, Date.parse(now));
      await this.api.replace({ ...current, spec: { ...current.spec, ...spec } }, signal);
    }
  }

  private requireFree(lease: AsJson<V1Lease>, now: number): void {
    const holder = lease.spec?.holderIdentity;
    if (holder === undefined || holder === this.instanceId) return;
    if (isLockHeld(lease, now)) throw this.held(holder);
  }

  private held(holder: string): DekuperError {
    const message = `The leader lock of ${this.node} is held by instance ${holder}.`;
    return new DekuperError("LEADER_LOCK_HELD", message, { details: { node: this.node, holder } });
  }

  private async read(signal: AbortSignal): Promise<AsJson<V1Lease> | undefined> {
    return this.api.get<AsJson<V1Lease>>(objectPath(this.object()), signal).catch(ignoreIfGone);
  }

  private object() {
    const metadata = { name: `${LOCK_PREFIX}${this.node.toLowerCase()}`, namespace: SYSTEM_NAMESPACE };
    return { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata };
  }
}
