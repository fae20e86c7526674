/** Finds out when providers delete the named volumes that this machine's runs have saved. */

import { KEPT_SECONDS, MAX_RUN_SECONDS } from "@dekuper/protocol";
import { timeoutSignal } from "../base/clock.ts";
import { listCopiesAtNode } from "../data/volumes/list.ts";
import { projectOfVolumes } from "../model/volume-keys.ts";
import type { Account } from "./account.ts";
import { endedAtOf } from "./expiry.ts";
import { volumeLeaseOf } from "./volume-records.ts";

/** A list of runs does not wait longer than this for a provider. */
const VOLUMES_TIMEOUT_MS = 3_000;
/** Only this many of the newest runs with volumes are read. */
const MAX_SEARCHED_RUNS = 500;

export interface ExpiringVolume {
  readonly project: string;
  readonly name: string;
  readonly provider: string;
  /** The Unix time at which the provider deletes it, unless a run uses it before. */
  readonly keptUntil: number;
}

export interface ExpiryQuery {
  /** Leaves out the volumes that stay longer. Default: as long as a result stays. */
  readonly withinSeconds?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns the volumes that no run is using, the first to expire first. A provider knows whether another machine has used or
 * removed one since, so the recorded date counts only if it does not answer.
 */
export async function findExpiringVolumes(
  account: Account,
  { withinSeconds = KEPT_SECONDS, signal }: ExpiryQuery = {},
): Promise<ExpiringVolume[]> {
  const records = await account.recent((heads) =>
    heads.filter(({ hasVolumes }) => hasVolumes).slice(0, MAX_SEARCHED_RUNS),
  );
  const uses = records
    .flatMap((record) => {
      const lease = volumeLeaseOf(record);
      const project = projectOfVolumes(lease?.volumes?.project ?? "");
      return lease?.volumes?.named.map((volume) => ({ record, lease, project, volume })) ?? [];
    })
    .sort((one, other) => one.lease.orderBefore - other.lease.orderBefore);
  const lastUses = new Map(uses.map((use) => [JSON.stringify([use.project, use.volume.name]), use]));
  const now = account.now();
  const isDue = (time: number): boolean => time > now && time <= now + withinSeconds;
  const found = [...lastUses.values()].map(async ({ record, lease, project, volume }) => {
    const { name, isRemoved, keptUntil: recorded } = volume;
    // A run that no supervisor on this machine has closed has no date.
    const mayBeDue = recorded ? isDue(recorded) : now < lease.orderBefore + MAX_RUN_SECONDS + KEPT_SECONDS;
    if (isRemoved || !mayBeDue || (await endedAtOf(account, record)) === undefined) return [];
    const search = {
      ...account.access(record.consumer),
      only: [{ project, kind: "named", name }] as const,
      signal: timeoutSignal(VOLUMES_TIMEOUT_MS, signal),
    };
    const keptUntil = await listCopiesAtNode(search, { node: lease.node }).then(
      (copies) => copies.find((copy) => copy.volume.bytes > 0)?.volume.keptUntil,
      () => recorded, // the provider does not answer
    );
    return keptUntil && isDue(keptUntil) ? [{ project, name, provider: lease.provider, keptUntil }] : [];
  });
  return (await Promise.all(found)).flat().sort((one, other) => one.keptUntil - other.keptUntil);
}
