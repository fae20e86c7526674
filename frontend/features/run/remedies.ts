import { diagnose, endKindOf, type Incident } from "@dekuper/client/internal";
import { formatMiB, isGpuWanted, type Machine, type RunStatus, type TaskSpec } from "@dekuper/protocol";
import { advertisedGpuGb } from "@dekuper/protocol/internal";
import { withSetupLine } from "../draft/add-files.ts";
import type { Draft } from "../draft/draft.ts";
import { withFields, withGpu, withListItems } from "../draft/edit.ts";
import { formatMbOrGb } from "../gpus/models.ts";

/** A change to the draft that may fix a failed run. */
export interface Remedy {
  readonly label: string;
  readonly apply: (draft: Draft) => Draft;
}

/** Turns the SDK's diagnosis of a failed run into a suggested change to its draft. */
export function remedyFor(
  log: string,
  status: Pick<RunStatus, "result" | "ended">,
  spec: Pick<TaskSpec, "resources" | "network" | "duration">,
  machines: readonly Machine[],
  incidents: readonly Incident[] = [],
): Remedy | undefined {
  const { gpus, gpuModel } = spec.resources;
  const kind = endKindOf(status);
  // Diagnose timeouts as failures: a script that retries a blocked host, or hangs after an error, runs into its time limit,
  // but its log still shows the cause.
  const advice = diagnose({
    kind: kind === "out-of-memory" || kind === "disk-full" ? kind : "failed",
    spec,
    log,
    incidents,
  });
  if (advice?.kind === "memory" || advice?.kind === "storage")
    return {
      label: `Use ${formatMbOrGb(advice.suggested)} of ${advice.kind}`,
      apply: (draft) => withFields(draft, { [`resources.${advice.kind}`]: formatMiB(advice.suggested) }),
    };
  if (advice?.kind === "gpu-memory") {
    const said = Number(/total capaci?ty of ([\d.]+) GiB/.exec(log)?.[1]) * 1024;
    const had =
      said ||
      (machines.find((machine) => gpuModel !== "" && isGpuWanted(gpuModel, machine))?.gpuMemoryMiB ?? 0);
    const sizes = machines.flatMap(({ gpuMemoryMiB = 0, isByNameOnly }) =>
      !isByNameOnly && gpuMemoryMiB > 1.1 * had ? advertisedGpuGb(gpuMemoryMiB) : [],
    );
    const size = Math.min(...sizes);
    if (sizes.length > 0)
      return {
        label: `Use ${size} GB`,
        apply: (draft) => withGpu(draft, { count: gpus, model: `${size}GB+` }),
      };
  }
  if (advice?.kind === "module")
    return {
      label: `Install ${advice.package}`,
      apply: (draft) => withSetupLine(draft, `pip install ${advice.package}`),
    };
  if (advice?.kind !== "host") return undefined;
  return {
    label: `Allow ${advice.host === "*" ? "the Internet" : advice.host}`,
    apply: (draft) => withListItems(draft, "network", [advice.host]),
  };
}
