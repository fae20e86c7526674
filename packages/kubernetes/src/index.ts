export { type EnsureBinariesOptions, ensureBinaries } from "./build/binaries.ts";
export type { BinaryRecipe } from "./build/binary-recipes.ts";
export { SUPPORTED_DISTRIBUTION } from "./build/distribution.ts";
export { describeGpus } from "./devices/gpus.ts";
export { offerRealGpus } from "./devices/real-gpus.ts";
export { KubernetesError, type KubernetesErrorCode } from "./errors.ts";
export { buildAgent } from "./images/agent-layer.ts";
export { ensureImage, type ImageName, type TaskImageName } from "./images/ensure-image.ts";
export { clusterLayout, defaultCacheDir } from "./layout.ts";
export { isBusy, Patience } from "./machine/patience.ts";
export { SLICE } from "./machine/systemd.ts";
export { type PrepareOptions, prepareCluster } from "./prepare.ts";
export { type Progress, printProgress, tellEachSecond } from "./progress.ts";
export type { ClusterImage, Distribution, Gpus, MachineSettings, OwnerReserve } from "./settings.ts";
export {
  readSharedFolders,
  type SharedFolder,
  writeSharedFolders,
} from "./shared-folders.ts";
export { type RunningCluster, type StartOptions, startCluster } from "./start.ts";
export { type ClusterStatus, clusterStatus, patienceWith } from "./status.ts";
export { type StopOptions, stopCluster } from "./stop.ts";
export { mirrorForTasks } from "./tools/debian.ts";
