import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { systemErrorCode } from "./errors.ts";
import type { ClusterAddresses } from "./network/addresses.ts";

/** Where Kubernetes comes from: stock packages of conda-forge, or the newest version built from source. */
export type Distribution = "conda" | "source";

/** GPUs that the node advertises without having them. */
export interface SimulatedGpus {
  count: number;
  /** As NVIDIA's feature discovery writes it, such as `NVIDIA-H100-80GB-HBM3`. */
  product: string;
  memoryMiB: number;
}

/** An image as the cluster knows it. */
export interface ClusterImage {
  name: string;
  tar: string;
  /** `localhost/NAME@sha256:...` */
  reference: string;
  /** `localhost/NAME:1` */
  tag: string;
}

/** What `startCluster` hands to the supervisor, through the state folder. */
export interface ClusterSettings {
  name: string;
  id: string;
  addresses: ClusterAddresses;
  gpus: SimulatedGpus | undefined;
  /** Whether the cluster has the PodGroup API. */
  gang: boolean;
  /** Whether pods that may leave the cluster reach the Internet, as this machine does. */
  internet: boolean;
  images: ClusterImage[];
  distribution: Distribution;
  binDir: string;
  /** A containerd root that has the images already; see image-store.ts. */
  imageStore: string;
}

export type ClusterPhase = "starting" | "ready" | "stopping" | "stopped" | "failed";

export interface ComponentStatus {
  name: string;
  pid: number | undefined;
  restarts: number;
}

/** The status that the supervisor writes into the state folder. */
export interface SupervisorStatus {
  phase: ClusterPhase;
  components: ComponentStatus[];
  error?: { code: string; message: string; hint?: string };
}

/** Writes a file whole or not at all: readers poll these. */
export function writeWhole(path: string, text: string, mode = 0o644): void {
  const draft = `${path}.${process.pid}.draft`;
  writeFileSync(draft, text, { mode });
  renameSync(draft, path);
}

export function writeJson(path: string, value: unknown): void {
  writeWhole(path, `${JSON.stringify(value, undefined, 2)}\n`);
}

/** A JSON file of ours; `undefined` when there is none. */
export function readJson<T>(path: string): T | undefined {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as T;
  } catch (error) {
    if (systemErrorCode(error) === "ENOENT" || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
