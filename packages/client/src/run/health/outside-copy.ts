/** Tells what a run would lose if a provider vanished now. A provider's own snapshots would vanish with it. */

import { formatSeconds, type RunStatus } from "@dekuper/protocol";
import { bucketCopyOf } from "../../lease/watch/copies.ts";
import { hasRemoteController } from "../managed/control.ts";
import type { InternalOverview } from "../overview.ts";

export interface OutsideCopy {
  readonly location: "machine" | "controller" | "bucket";
  /** The Unix time at which the provider took the snapshot. */
  readonly takenAt: number;
  readonly step?: number | undefined;
}

type RunFacts = Pick<InternalOverview, "record" | "leases">;
type Statuses = readonly (RunStatus | undefined)[];

/** Returns the newest copy outside the provider. With several providers, it is that of the one which would lose most. */
export function outsideCopyOf({ record, leases }: RunFacts, statuses: Statuses): OutsideCopy | undefined {
  const sites = leases.map((_, site) => {
    const status = statuses[site];
    const copies = [...(record?.copies ?? []), bucketCopyOf(site, status) ?? []]
      .flat()
      .filter((copy) => copy.site === site);
    // If a script saves checkpoints, a newer copy of its other files does not protect its training.
    const savesCheckpoints =
      (status ? status.checkpoint : record?.saved?.hasCheckpoint) ||
      copies.some(({ kind }) => kind === "checkpoint");
    const [newest] = copies
      .filter(({ kind }) => kind !== "output" || !savesCheckpoints)
      .sort((one, other) => other.takenAt - one.takenAt);
    return {
      newest,
      isUnprotected: newest === undefined && (status?.checkpoint ?? status?.output) !== undefined,
    };
  });
  const [oldest] = sites
    .flatMap(({ newest }) => newest ?? [])
    .sort((one, other) => one.takenAt - other.takenAt);
  if (oldest === undefined || sites.some(({ isUnprotected }) => isUnprotected)) return undefined;
  const holder = record && hasRemoteController(record) ? "controller" : "machine";
  return {
    location: oldest.kind === "bucket" ? "bucket" : holder,
    takenAt: oldest.takenAt,
    step: oldest.step,
  };
}

const LOCATIONS = { machine: "on this machine", controller: "at the controller", bucket: "in the bucket" };

/** Describes the work that a lost provider would cost. `now` is Unix time. */
export function describeWorkAtRisk(run: RunFacts, statuses: Statuses, now: number): string {
  const copy = outsideCopyOf(run, statuses);
  if (copy === undefined)
    return run.record?.copies === undefined
      ? "perhaps all its work: this machine knows of no copy outside the provider"
      : "all its work: there is no copy outside the provider";
  const age = formatSeconds(Math.max(1, now - copy.takenAt));
  const step = copy.step === undefined ? "" : `, from step ${copy.step}`;
  return `the last ${age}: the newest copy is ${LOCATIONS[copy.location]}${step}`;
}
