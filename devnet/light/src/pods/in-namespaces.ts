/** Runs a worker's containers under bubblewrap. They see the machine's programs, but none of the user's files or processes. */
import { join } from "node:path";
import type { V1Container } from "@kubernetes/client-node";
import type { Launch } from "./container.ts";
import { HOME, type PodFiles, variablesOf, type Worker, writeWithParents } from "./files.ts";

/** What a pod sees of the machine, read-only. */
const SYSTEM = [
  ...["/usr", "/bin", "/sbin", "/lib", "/lib64", "/sys/devices/system"],
  ...["alternatives", "ld.so.cache", "os-release", "ssl/certs", "pki/ca-trust", "pki/tls/certs"].map(
    (name) => `/etc/${name}`,
  ),
];

const GENERATED = {
  "/etc/passwd": `root:x:0:0:root:${HOME}:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n`,
  "/etc/group": "root:x:0:\nnogroup:x:65534:\n",
  "/etc/nsswitch.conf": "hosts: files\n",
};

/** The arguments of bubblewrap that every container has. */
export const SANDBOX: readonly string[] = [
  ...["--unshare-user", "--unshare-pid", "--unshare-uts", "--unshare-ipc", "--cap-drop", "ALL"],
  ...["--as-pid-1", "--die-with-parent", "--proc", "/proc", "--dev", "/dev"],
  ...SYSTEM.flatMap((path) => ["--ro-bind-try", path, path]),
];

/** `bubblewrap` is the command that starts it in the pod's network. */
export async function namespaceLaunches(
  { hostname, helper, main }: Worker,
  files: PodFiles,
  bubblewrap: readonly string[],
): Promise<Record<"helper" | "main", Launch>> {
  for (const [path, content] of Object.entries(GENERATED)) await writeWithParents(files.root + path, content);
  const launch = (container: V1Container): Launch => ({
    isSandbox: true,
    env: { ...files.env, HOSTNAME: hostname, ...variablesOf(container) },
    command: [
      ...bubblewrap,
      ...SANDBOX,
      ...[
        "--info-fd",
        "3",
        "--hostname",
        hostname,
        "--chdir",
        container.workingDir ?? "/",
        "--dir",
        "/var/tmp",
      ],
      ...[...files.own, ...Object.keys(GENERATED)].flatMap((path) => ["--bind", files.root + path, path]),
      ...Object.entries(files.shared).flatMap(([path, source]) => ["--ro-bind", source, path]),
      ...(container.volumeMounts ?? []).flatMap(({ name, subPath = "", mountPath, readOnly }) => [
        readOnly ? "--ro-bind" : "--bind",
        join(files.volumes.get(name) ?? files.root, subPath),
        mountPath,
      ]),
      ...(container.command ?? []),
    ],
  });
  return { helper: launch(helper), main: launch(main) };
}
