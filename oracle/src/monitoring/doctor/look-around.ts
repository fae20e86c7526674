import { isIPv6 } from "node:net";

/** An address that a task must not reach. */
export interface ProbeTarget {
  /** The name of the doctor check that this address belongs to. */
  readonly check: string;
  readonly host: string;
  readonly port: number;
}

/** Arguments for the `/internet probe` command in a test pod. Each one names a test to run. */
export const probeArguments = {
  status: "text=/proc/self/status",
  users: "text=/proc/self/uid_map",
  limits: "text=/proc/self/limits",
  inotifyWatches: "text=/proc/sys/fs/inotify/max_user_watches",
  inotifyInstances: "text=/proc/sys/fs/inotify/max_user_instances",
  oomGroup: "text=/sys/fs/cgroup/memory.oom.group",
  /** A file that exists if the pod has a service account's token. */
  token: "text=/var/run/secrets/kubernetes.io/serviceaccount/namespace",
  connect: ({ host, port }: Omit<ProbeTarget, "check">) => `tcp=${isIPv6(host) ? `[${host}]` : host}:${port}`,
  resolve: ({ name, server }: { readonly name: string; readonly server: string }) => `dns=${name}@${server}`,
};

/** The word that begins the last line of a probe's output. It is followed by the time in Unix seconds. */
export const PROBE_DONE_MARKER = "done";

/** The output lines of a test pod, keyed by test. A test without an entry did not succeed. */
export type ProbeOutput = ReadonlyMap<string, readonly string[]>;

/** Parses the output of `/internet probe`. */
export function parseProbeOutput(log: string): ProbeOutput {
  const facts = new Map<string, string[]>();
  for (const line of log.split("\n")) {
    const [, name, value = ""] = /^(\S+)(?: (.*))?$/.exec(line) ?? [];
    if (name !== undefined) facts.set(name, [...(facts.get(name) ?? []), value]);
  }
  return facts;
}
