import { canonicalJson } from "../base/canonical-json.ts";
import { isInherited, type TaskSpec } from "./spec.ts";

/** How long a node holds a machine for the next job, in seconds. That is enough for an extension to be mined. */
export const HOLD_SECONDS = 30;

/** The settings that are fixed when a pod is created, keyed by task file field. */
const IMMUTABLE_POD_SETTINGS: Readonly<Record<string, (spec: TaskSpec) => unknown>> = {
  image: ({ image }) => image,
  resources: ({ resources }) => resources,
  perGpu: ({ perGpu = 1 }) => perGpu,
  workers: ({ workers, providers }) => [workers, providers ?? 1],
  roles: ({ group = null }) => group,
  grace: ({ longGrace = 0 }) => longGrace,
  network: ({ network = [] }) => network.toSorted(),
  checkpoints: ({ checkpoints = "", bucketHost = "" }) => [checkpoints, bucketHost],
  volumes: ({ mounts = [], volumes = [] }) => [mounts, volumes],
  "use of shared folders": ({ sharedFolders = [], sharedPaths = [] }) => [sharedFolders, sharedPaths],
  // Whether there are inputs matters, because without them commands start in the image's own working directory.
  inputs: ({ remoteInputs = [], runInputs = [], inputBytes }) => [
    remoteInputs,
    runInputs.filter((input) => !isInherited(input)),
    inputBytes > 0,
  ],
};

/** Returns the task file field that prevents `next` from reusing the warm pods of `kept`, or undefined if it can reuse them. */
export function rerunProblem(kept: TaskSpec, next: TaskSpec): string | undefined {
  const text = (value: unknown) => new TextDecoder().decode(canonicalJson(value));
  return Object.entries(IMMUTABLE_POD_SETTINGS).find(([, of]) => text(of(kept)) !== text(of(next)))?.[0];
}
