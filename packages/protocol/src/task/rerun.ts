import { canonicalJson } from "../base/canonical-json.ts";
import type { TaskSpec } from "./spec.ts";

/** What pods get when they are made, by its name in the task file. */
const OF_THE_PODS: Readonly<Record<string, (spec: TaskSpec) => unknown>> = {
  image: ({ image }) => image,
  resources: ({ resources }) => resources,
  workers: ({ workers, providers }) => [workers, providers ?? 1],
  grace: ({ longGrace = 0 }) => longGrace,
  network: ({ network = [] }) => network.toSorted(),
  checkpoints: ({ checkpoints = "", bucketHost = "" }) => [checkpoints, bucketHost],
  volumes: ({ mounts = [], volumes = [] }) => [mounts, volumes],
  // Without inputs, commands start in the image's own folder.
  inputs: ({ remoteInputs = [], runInputs = [], inputBytes }) => [remoteInputs, runInputs, inputBytes > 0],
};

/** Returns the field for which a task cannot run in the pods that were made for another, or undefined if it can. */
export function rerunProblem(kept: TaskSpec, next: TaskSpec): string | undefined {
  const text = (value: unknown) => new TextDecoder().decode(canonicalJson(value));
  return Object.entries(OF_THE_PODS).find(([, of]) => text(of(kept)) !== text(of(next)))?.[0];
}
