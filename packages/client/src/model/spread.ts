import {
  DekuperError,
  MAX_LEASES,
  MAX_MESH_WORKERS,
  msg,
  parseProviders,
  parseWorkers,
  subject,
  type TaskFile,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";

type WorkerSpread = Pick<TaskSpec, "workers" | "minWorkers" | "providers" | "minProviders">;

/** Reads a task's worker and provider counts. Throws `TASK_FILE_INVALID` if no providers could share the workers. */
export function readWorkerSpread({
  workers,
  providers = 1,
}: Pick<TaskFile, "workers" | "providers">): WorkerSpread {
  const { fewest, most } = parseProviders(providers);
  const count = parseWorkers(workers ?? most ?? 1);
  if (most === 1)
    return { workers: count.most, ...(count.fewest < count.most && { minWorkers: count.fewest }) };
  const refuse = (expected: string) =>
    new DekuperError("TASK_FILE_INVALID", msg`${subject("workers")}got ${workers}, expected ${expected}.`, {
      details: { field: "workers", got: `${workers}`, expected },
    });
  if (count.fewest < count.most) throw refuse("one number, such as 4, if there are several providers");
  // With `providers: any` the worker count is fixed, so the run cannot do without any of its providers.
  if (most === undefined) return { workers: count.most, minProviders: MAX_LEASES };
  if (count.most % most !== 0)
    throw refuse(`a multiple of ${most}, the number of providers, such as ${2 * most}`);
  const each = count.most / most;
  if (fewest > 1 && fewest * each > MAX_MESH_WORKERS)
    throw refuse(
      `at most ${MAX_MESH_WORKERS} at several providers, which is all that their private network can address`,
    );
  // A range ends where the addresses do.
  const usable = Math.max(1, Math.min(most, Math.floor(MAX_MESH_WORKERS / each)));
  if (usable === 1) return { workers: each };
  return { workers: usable * each, providers: usable, ...(fewest < usable && { minProviders: fewest }) };
}

/** One way to distribute a run: `each` workers per provider, on between `fewest` and `most` providers. */
export interface WorkerLayout {
  readonly each: number;
  readonly fewest: number;
  readonly most: number;
}

/**
 * Returns the ways to distribute a task's workers, best first. With `providers: any`, all workers go to as few providers
 * as possible. With a range, the number of workers per provider is fixed, so fewer providers mean fewer workers.
 */
export function workerLayoutsOf(spec: WorkerSpread & Pick<TaskSpec, "site">): readonly WorkerLayout[] {
  const { workers, providers, minProviders, site } = spec;
  const each = workersOfSite(spec);
  if (site !== undefined || (providers === undefined && minProviders === undefined))
    return [{ each, fewest: 1, most: 1 }];
  if (providers !== undefined) return [{ each, fewest: minProviders ?? providers, most: providers }];
  return Array.from({ length: Math.min(workers, MAX_LEASES) }, (_, index) => index + 1)
    .filter((count) => workers % count === 0 && (count === 1 || workers <= MAX_MESH_WORKERS))
    .map((count) => ({ each: workers / count, fewest: count, most: count }));
}

/** Sets a spec's worker and provider counts to match the providers found. A replacement's spec keeps the run's counts. */
export function withWorkerLayout<Spec extends TaskSpec>(spec: Spec, providers: number, each: number): Spec {
  if (spec.site !== undefined) return spec;
  const { providers: _, ...others } = spec;
  return { ...others, workers: providers * each, ...(providers > 1 && { providers }) } as Spec;
}
