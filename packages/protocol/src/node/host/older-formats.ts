/** Reads a process's identity as releases up to 0.6.0 stored it. An upgrade must find their clusters and services to stop them. */

export interface StoredIdentity {
  readonly pid: number;
  readonly startedAt?: string | undefined;
  /** From the SDK on macOS and Windows, whose `startedAt` was in local time. */
  readonly startedAtUtc?: string | undefined;
  /** From clusters, local markets and labs. */
  readonly bootId?: string | undefined;
  readonly startTicks?: string | undefined;
}

export function currentIdentityOf(stored: StoredIdentity): { pid: number; startedAt: string } {
  const { pid, startedAtUtc, startedAt, bootId, startTicks } = stored;
  return { pid, startedAt: startedAtUtc ?? startedAt ?? `${bootId} ${startTicks}` };
}
