import type { Advice } from "@dekuper/client";
import { diagnose } from "@dekuper/client/internal/progress";
import { endKindOf, type Incident } from "@dekuper/client/internal/runs";
import {
  advertisedGpuGb,
  formatMiB,
  isGpuWanted,
  type Machine,
  type RunStatus,
  type TaskSpec,
} from "@dekuper/protocol";
import { withSetupLine } from "../draft/add-files.ts";
import type { Draft } from "../draft/draft.ts";
import { withFields, withGpu, withListItems } from "../draft/edit.ts";
import { withSecretNames } from "../draft/secrets.ts";
import { formatMbOrGb } from "../gpus/models.ts";

/** A change to the draft that may fix a failed run. */
export interface Remedy {
  readonly label: string;
  readonly apply: (draft: Draft) => Draft;
}

type Spec = Pick<TaskSpec, "resources" | "network" | "duration"> & Partial<Pick<TaskSpec, "env">>;
type Status = Pick<RunStatus, "result" | "ended">;

function adviceOf(
  log: string,
  status: Status,
  spec: Spec,
  incidents: readonly Incident[],
): Advice | undefined {
  const kind = endKindOf(status);
  const advice = diagnose({ kind, spec, log, incidents });
  if (kind === "failed" || (advice !== undefined && advice.kind !== "duration")) return advice;
  // A script that hangs after an error runs into its time limit, but its log still shows the cause.
  return diagnose({
    kind: "failed",
    spec,
    log,
    incidents: incidents.filter((one) => one.kind === "failure"),
  });
}

/** Says what to do about a cause for which only the user knows the change. */
export function hintFor(
  log: string,
  status: Status,
  spec: Spec,
  incidents: readonly Incident[] = [],
): string | undefined {
  const advice = adviceOf(log, status, spec, incidents);
  if (advice?.kind === "module" && advice.package === "")
    return `Python lacks \`${advice.module}\`. Add the package that provides it to your requirements or to \`setup\`.`;
  if (advice?.kind === "host" && advice.hosts.length === 0)
    return "The task may not reach the Internet. Add the host that it needs to `network`.";
  if (advice?.kind === "file")
    return "The task did not find a file or a program. Check its name. A file that git ignores is uploaded only if you add it by itself.";
  if (advice?.kind !== "unreachable-host") return undefined;
  return advice.isPrivate
    ? `${advice.host} has a private address at this provider. Ask the provider to open it.`
    : `This provider cannot reach ${advice.host}. Correct the host, or choose another provider.`;
}

/** Turns the SDK's diagnosis of a failed run into a suggested change to its draft. */
export function remedyFor(
  log: string,
  status: Status,
  spec: Spec,
  machines: readonly Machine[],
  incidents: readonly Incident[] = [],
): Remedy | undefined {
  const { gpus, gpuModel, shmMiB } = spec.resources;
  const advice = adviceOf(log, status, spec, incidents);
  if (advice?.kind === "shm")
    return {
      label: `Use ${formatMbOrGb(advice.suggested)} of shared memory`,
      apply: (draft) =>
        withFields(draft, {
          "resources.memory": formatMiB(advice.memory),
          ...(shmMiB > 0 && { "resources.shm": formatMiB(advice.suggested) }),
        }),
    };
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
  if (advice?.kind === "module" && advice.package !== "") {
    const requirement = /^[\w.-]+$/.test(advice.package) ? advice.package : `'${advice.package}'`;
    return {
      label: `Install ${advice.package}`,
      apply: (draft) => withSetupLine(draft, `pip install ${requirement}`),
    };
  }
  if (advice?.kind === "login")
    return { label: `Add ${advice.variable}`, apply: (draft) => withSecretNames(draft, [advice.variable]) };
  if (advice?.kind !== "host" || advice.hosts.length === 0) return undefined;
  return {
    label: `Allow ${advice.host === "*" ? "all hosts" : advice.hosts.join(", ")}`,
    apply: (draft) => withListItems(draft, "network", advice.hosts),
  };
}
