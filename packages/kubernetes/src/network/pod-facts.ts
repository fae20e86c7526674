/** The facts of a pod that decide whether, and with whom, it may talk. */
export interface PodFacts {
  namespace: string;
  ip: string | undefined;
  phase: string | undefined;
  hostNetwork: boolean;
  /** `None` blocks the cluster's DNS, which would reveal names in other namespaces. */
  dnsPolicy?: string | undefined;
  labels?: Readonly<Record<string, string>> | undefined;
}
