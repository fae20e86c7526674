import type { Address } from "viem";
import type { Traffic } from "./driver.ts";
import type { LabOptions } from "./lab-endpoints.ts";
import type { PodOptions } from "./objects/pod.ts";
import type { PrivateHostOptions } from "./private-hosts.ts";

export interface KubernetesDriverOptions
  extends Omit<PodOptions, "userNamespaces">,
    PrivateHostOptions,
    LabOptions {
  /** Path of a kubeconfig. Default: the pod's own service account. */
  readonly kubeconfig?: string | undefined;
  /** The operator's address. Every object that this driver creates is labelled with it. */
  readonly node: Address;
  /** Whether to use user namespaces if the cluster supports them. Default: true. */
  readonly userNamespaces?: boolean;
  /** Called with the number of bytes exchanged with the Internet since the last call. */
  readonly onTraffic?: (traffic: Traffic) => void;
  /** Whether to send chunks straight to pods whose IP address is reachable. Default: true. */
  readonly isDirect?: boolean;
  /**
   * Whether an evicted pod stays alive until this driver has copied its files. Default: true. Turn this off if several
   * drivers share one `node`, as in the doctor: each connects to all of that node's pods, and would keep alive the pods
   * that another driver deletes.
   */
  readonly holdsEvicted?: boolean;
  /** Seconds after which the pod watch is restarted, in case its connection broke silently. Default: 240. */
  readonly watchSeconds?: number;
  /** The timeout of a Kubernetes API request, in seconds. Default: 15. */
  readonly callSeconds?: number;
  /** Called for each request to the API. */
  readonly onRequest?: (verb: string) => void;
}
