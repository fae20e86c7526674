import {
  DekuperError,
  MAX_LEASES,
  parseProviders,
  parseWorkers,
  type TaskFile,
  type TaskSpec,
  workersOfSite,
} from "@dekuper/protocol";
import { msg, subject } from "@dekuper/protocol/internal";

type Spread = Pick<TaskSpec, "workers" | "minWorkers" | "providers" | "minProviders">;

/** Reads how many workers a task has, and at how many providers. Throws `TASK_FILE_INVALID` if they cannot be spread evenly. */
export function spreadOf({ workers, providers = 1 }: Pick<TaskFile, "workers" | "providers">): Spread {
  const { fewest, most } = parseProviders(providers);
  const count = parseWorkers(workers ?? most ?? 1);
  if (most === 1)
    return { workers: count.most, ...(count.fewest < count.most && { minWorkers: count.fewest }) };
  const refuse = (expected: string) =>
    new DekuperError("TASK_FILE_INVALID", msg`${subject("workers")}got ${workers}, expected ${expected}.`, {
      details: { field: "workers", got: `${workers}`, expected },
    });
  if (count.fewest < count.most) throw refuse("one number, such as 4, if there are several providers");
  // With `any`, the run has all its workers, so it needs every provider that it gets.
  if (most === undefined) return { workers: count.most, minProviders: MAX_LEASES };
  if (count.most % most !== 0)
    throw refuse(`a multiple of ${most}, the number of providers, such as ${2 * most}`);
  return { workers: count.most, providers: most, ...(fewest < most && { minProviders: fewest }) };
}

/** One way to spread a run: this number of workers at each of `fewest` to `most` providers. */
export interface Shape {
  readonly each: number;
  readonly fewest: number;
  readonly most: number;
}

/**
 * Returns the ways to spread a task's workers, the preferred one first. With `providers: any`, as few providers as
 * possible share all workers. With a range, each has the same share of them, so fewer providers mean fewer workers.
 */
export function shapesOf(spec: Spread & Pick<TaskSpec, "site">): readonly Shape[] {
  const { workers, providers, minProviders, site } = spec;
  const each = workersOfSite(spec);
  if (site !== undefined || (providers === undefined && minProviders === undefined))
    return [{ each, fewest: 1, most: 1 }];
  if (providers !== undefined) return [{ each, fewest: minProviders ?? providers, most: providers }];
  return Array.from({ length: Math.min(workers, MAX_LEASES) }, (_, index) => index + 1)
    .filter((count) => workers % count === 0)
    .map((count) => ({ each: workers / count, fewest: count, most: count }));
}

/** Returns a task's numbers for the providers that were found. A replacement of one of them keeps the run's own numbers. */
export function spreadOver<Spec extends TaskSpec>(spec: Spec, providers: number, each: number): Spec {
  if (spec.site !== undefined) return spec;
  const { providers: _, ...others } = spec;
  return { ...others, workers: providers * each, ...(providers > 1 && { providers }) } as Spec;
}
