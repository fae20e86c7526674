import type { Address } from "viem";
import type { Traffic } from "./driver.ts";
import type { PodOptions } from "./objects/pod.ts";
import type { PrivateHostOptions } from "./private-hosts.ts";

export interface KubernetesDriverOptions extends Omit<PodOptions, "userNamespaces">, PrivateHostOptions {
  /** Path of a kubeconfig. Default: the pod's own service account. */
  readonly kubeconfig?: string | undefined;
  /** The operator's address. All objects of this driver have it in a label. */
  readonly node: Address;
  /** Whether to use user namespaces if the cluster supports them [true]. */
  readonly userNamespaces?: boolean;
  /** Called with the number of bytes exchanged with the Internet since the last call. */
  readonly onTraffic?: (traffic: Traffic) => void;
  /** Whether to send parts over TCP to pods with a reachable address [true]. */
  readonly isDirect?: boolean;
  /**
   * Whether an evicted pod waits until this driver has copied its files [true]. Turn it off if several drivers share one `node`, as the
   * doctor's do: each connects to all of that node's pods, and would keep alive those that another one deletes.
   */
  readonly holdsEvicted?: boolean;
  /** Seconds after which the watch for hints is renewed, in case it was cut silently [240]. */
  readonly watchSeconds?: number;
  /** Seconds after which a request to the API is given up [15]. */
  readonly callSeconds?: number;
  /** Called for each request to the API. */
  readonly onRequest?: (verb: string) => void;
}
