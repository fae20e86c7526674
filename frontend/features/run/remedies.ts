import { lackOf } from "@dekuper/client/internal";
import { formatMiB, type Machine, type RunStatus, type TaskSpec } from "@dekuper/protocol";
import { withSetup } from "../draft/add-files.ts";
import type { Draft } from "../draft/draft.ts";
import { withFields, withGpu, withItems } from "../draft/edit.ts";
import { gigabytes, gpuGigabytes } from "../gpus/models.ts";

/** A change of the draft that may mend a failure. */
export interface Remedy {
  readonly label: string;
  readonly apply: (draft: Draft) => Draft;
}

/** Guesses from the end of a failed run's log what it lacks. */
export function remedyFor(
  log: string,
  status: Pick<RunStatus, "result" | "ended">,
  spec: Pick<TaskSpec, "resources" | "network">,
  machines: readonly Machine[],
): Remedy | undefined {
  const { memoryMiB, storageMiB, gpus, gpuModel } = spec.resources;
  const twice = (field: string, mib: number): Remedy => ({
    label: `Use ${gigabytes(2 * mib)} of ${field}`,
    apply: (draft) => withFields(draft, { [`resources.${field}`]: formatMiB(2 * mib) }),
  });
  if (status.result?.statement.outcome === "OutOfMemory") return twice("memory", memoryMiB);
  if (status.ended?.reason === "task-disk-full") return twice("storage", storageMiB);

  const lack = lackOf(log, spec);
  if (lack?.kind === "gpu-memory") {
    const said = Number(/total capaci?ty of ([\d.]+) GiB/.exec(log)?.[1]) * 1024;
    const had = said || (machines.find((machine) => machine.gpuModel === gpuModel)?.gpuMemoryMiB ?? 0);
    const sizes = machines.flatMap(({ gpuMemoryMiB = 0 }) =>
      gpuMemoryMiB > 1.1 * had ? gpuGigabytes(gpuMemoryMiB) : [],
    );
    const size = Math.min(...sizes);
    if (sizes.length > 0)
      return {
        label: `Use ${size} GB`,
        apply: (draft) => withGpu(draft, { count: gpus, model: `${size}GB+` }),
      };
  }
  if (lack?.kind === "module")
    return {
      label: `Install ${lack.package}`,
      apply: (draft) => withSetup(draft, `pip install ${lack.package}`),
    };
  if (lack?.kind !== "host") return undefined;
  return {
    label: `Allow ${lack.host === "*" ? "the Internet" : lack.host}`,
    apply: (draft) => withItems(draft, "network", [lack.host]),
  };
}
