export { isLightCluster, startLightCluster, stopLightCluster } from "./cluster.ts";
export { preferredIsolation, prepareLightCluster } from "./prepare.ts";
export { newSecret } from "./secret.ts";
export type { Isolation } from "./settings.ts";
