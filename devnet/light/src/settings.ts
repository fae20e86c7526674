import type { Gpus } from "../../../packages/kubernetes/src/settings.ts";

/** What separates a pod from the machine: unprivileged Linux namespaces, or only a folder and an address of its own. */
export type Isolation = "namespaces" | "processes";

/** What stands for an image: the machine's own programs, and at most one folder of the cache before them on the PATH. */
export interface LightImage {
  readonly name: string;
  /** As `localhost/NAME@sha256:…`. */
  readonly reference: string;
  readonly folder?: string;
  /** The path that its programs contain, if that is not `folder`. */
  readonly prefix?: string;
  /** True if the folder is a Python installation, into which a pod may install packages. */
  readonly isPython?: boolean;
  /** A subfolder with programs, which come before the machine's on the PATH. */
  readonly morePrograms?: string;
}

/** What a light cluster takes from the cache. */
export interface Toolchain {
  readonly isolation: Isolation;
  /** The folder with `agent`, `internet`, `nvidia-smi` and, for namespaces, `podnet`. */
  readonly programs: string;
  /** The path of `bwrap`, for namespaces. */
  readonly bubblewrap?: string;
  readonly images: readonly LightImage[];
}

export interface ClusterSettings extends Toolchain {
  readonly name: string;
  readonly gpus: Gpus;
  /** The address that leads a gateway to this machine's loopback interface. */
  readonly loopbackAlias: string;
  /** Holds a folder for each pod. */
  readonly podsDir: string;
  /** The API's bearer token. */
  readonly token: string;
}
