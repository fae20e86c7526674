import { readFileSync } from "node:fs";
import { writeFileAtomically } from "../../protocol/src/node/host/index.ts";
import { systemErrorCode } from "./errors.ts";
import type { ClusterAddresses } from "./network/addresses.ts";

/** Where Kubernetes comes from: stock packages of conda-forge, or the newest version built from source. */
export type Distribution = "conda" | "source";

/** The GPUs of a machine. They are simulated unless they are `real`. */
export interface Gpus {
  count: number;
  /** As NVIDIA's feature discovery writes it, such as `NVIDIA-H100-80GB-HBM3`. */
  product: string;
  memoryMiB: number;
  /** The newest CUDA that their driver runs. Default: 12.8. */
  cuda?: string;
  /** Whether they match only requests that name their model. Default: false. */
  isByName?: boolean;
  real?: RealGpus;
}

export interface RealGpus {
  /** Their UUIDs. */
  ids: readonly string[];
  /** Their compute capability, such as 8.9. */
  capability: number;
  files: DriverFiles;
  /** The folder of NVIDIA's CDI file. Without one, the cluster writes its own from `files`. */
  cdiDir?: string | undefined;
}

/** What a pod needs of NVIDIA's driver, as paths on the machine. */
export interface DriverFiles {
  nvidiaSmi: string;
  /** By the names under which programs load them. */
  libraries: Readonly<Record<string, string>>;
  /** The device files that every pod with a GPU gets. */
  sharedDevices: readonly string[];
  /** Each card's own device file, by its UUID. WSL has none. */
  cardDevices: Readonly<Record<string, string>>;
}

/** One machine of a cluster. */
export interface MachineSettings {
  /** A DNS label. */
  name: string;
  /** A machine with GPUs has NVIDIA's taint. Default: none. */
  gpus?: Gpus | undefined;
  labels?: Readonly<Record<string, string>> | undefined;
  /** Whether it has a simulated InfiniBand device, the resource `rdma/simulated`. Default: false. */
  hasRdma?: boolean | undefined;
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

export interface ImageRegistry {
  /** The https origin that serves the images, whatever host their references name. */
  readonly url: string;
  /** Its self-signed certificate, as PEM. */
  readonly certificate: string;
  /** The host in the references. Default: that of the first one. */
  readonly host?: string | undefined;
  /** References by digest, all with one host. */
  readonly images: Readonly<Record<string, string>>;
}

/** What pods leave to a workstation's owner. */
export interface OwnerReserve {
  memoryBytes: number;
  /** Free space on the disk of the state folder. */
  diskBytes: number;
}

/** What `startCluster` hands to the supervisor, through the state folder. */
export interface ClusterSettings extends MachineSettings {
  /** Machines beside the first, which has the cluster's name. */
  moreMachines?: readonly MachineSettings[] | undefined;
  id: string;
  addresses: ClusterAddresses;
  /** Whether the cluster has the PodGroup API. */
  gang: boolean;
  /** Whether pods that may leave the cluster reach the Internet, as this machine does. */
  internet: boolean;
  /** See `StartOptions`. */
  loopbackAt?: string | undefined;
  /** See `StartOptions`. */
  nvidiaRuntime?: string | undefined;
  /** See `StartOptions`. */
  workstation?: OwnerReserve | undefined;
  /** See `StartOptions`. */
  usedBy?: string | undefined;
  registry?: ImageRegistry | undefined;
  images: ClusterImage[];
  distribution: Distribution;
  cacheDir: string;
  binDir: string;
  /** Has the wrappers of runc, and `nvidia-smi` for simulated GPUs. */
  gpuBinDir: string;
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

export function writeJson(path: string, value: unknown): void {
  writeFileAtomically(path, `${JSON.stringify(value, undefined, 2)}\n`, { mode: 0o644, flush: false });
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
