import type { MachineSettings } from "@dekuper/kubernetes";

/** A test file may change these before it imports `embedded-cluster.ts`, if it runs in a process of its own. */
export const clusterOptions = { gang: false, moreMachines: [] as readonly MachineSettings[] };
