import { inputOfDownload } from "@dekuper/client/internal/runs";
import { withoutMaskingVariables } from "@dekuper/client/internal/tasks";
import { withoutInstaller } from "@dekuper/project/command";
import { formatMiB, formatStopSignal, type Network, needsLinks, type TaskSpec } from "@dekuper/protocol";
import { stringify } from "yaml";
import { type Draft, newDraft } from "./draft.ts";
import { formatGpuField } from "./edit.ts";
import { withSecretsExtracted } from "./secrets.ts";

const formatDurationField = (seconds = 0): string | undefined =>
  seconds === 0
    ? undefined
    : seconds % 3600 === 0
      ? `${seconds / 3600}h`
      : seconds % 60 === 0
        ? `${seconds / 60}m`
        : `${seconds}s`;
const formatRangeField = (most: number, fewest = most): string | number =>
  fewest < most ? `${fewest}-${most}` : most;

/** Rebuilds a draft from the spec of a run ordered outside this browser. A spec has no files or client-side settings. */
export function draftOfSpec(spec: TaskSpec, { images }: Pick<Network, "images">): Draft {
  const { name, command, setup, network, resources, remoteInputs } = spec;
  const env = withoutMaskingVariables(spec.env);
  const { gpus, gpuModel, vCpus, memoryMiB, storageMiB, shmMiB, isolation } = resources;
  const { cuda, capability, interconnect } = resources;
  const { maxBytes, exclude } = spec.output;
  const file = {
    name,
    image: Object.keys(images).find((known) => images[known] === spec.image) ?? spec.image,
    login: spec.login && true,
    setup: withoutInstaller(setup),
    command: command.length === 3 && command[0] === "sh" && command[1] === "-c" ? command[2] : command,
    env: Object.keys(env).length > 0 ? env : undefined,
    inputs: remoteInputs?.filter((input) => !needsLinks(input)).map(inputOfDownload),
    volumes:
      spec.volumes && Object.fromEntries(spec.volumes.map((volume, at) => [volume, spec.mounts?.[at]])),
    network,
    workers: formatRangeField(spec.workers, spec.minWorkers),
    providers: spec.providers && formatRangeField(spec.providers, spec.minProviders),
    perGpu: spec.perGpu,
    resources: {
      gpu: formatGpuField({ count: gpus, model: gpuModel }),
      cpu: vCpus,
      memory: formatMiB(memoryMiB),
      storage: formatMiB(storageMiB),
      shm: shmMiB ? formatMiB(shmMiB) : undefined,
      isolation,
      cuda,
      capability,
      interconnect,
      duration: formatDurationField(spec.duration),
    },
    grace: formatDurationField(spec.longGrace ?? spec.grace),
    signal: spec.signal && formatStopSignal(spec.signal),
    shards: spec.ownShards && "own",
    finalCheckpoint: spec.skipsFinalCheckpoint && "skip",
    idle: formatDurationField(spec.idle),
    hang: spec.hang === 0 ? "report" : formatDurationField(spec.hang),
    retries: spec.retries,
    minUtilization: spec.minUtilization && {
      percent: spec.minUtilization.percent,
      window: formatDurationField(spec.minUtilization.seconds),
    },
    keep: formatDurationField(spec.keep),
    output:
      maxBytes === storageMiB * 2 ** 20
        ? exclude && { exclude }
        : { maxSize: formatMiB(Math.ceil(maxBytes / 2 ** 20)), exclude },
  };
  // Downloads count in `inputBytes` too, so such a run may have had no files of its own.
  const reminder = remoteInputs ? "Add any files of your own again. " : "Add its files again. ";
  const files = spec.inputBytes > 0 || remoteInputs?.some(needsLinks) ? reminder : "";
  const restart = spec.restartCommand ? "Give it its arguments for a restart again. " : "";
  const note = `This run was ordered elsewhere. ${files}${restart}Its budget, project and choice of providers are not known here.`;
  return withSecretsExtracted(newDraft({ yaml: stringify(file, { lineWidth: 0 }), note }));
}
