/** Runs a worker's containers under bubblewrap. They see the machine's programs, but none of the user's files or processes. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type { V1Container } from "@kubernetes/client-node";
import { WSL_DEVICE } from "../../../../packages/kubernetes/src/devices/driver-files.ts";
import type { Launch } from "./container.ts";
import { HOME, imageVariables, type PodFiles, variablesOf, type Worker, writeWithParents } from "./files.ts";
import type { PodGpus } from "./gpus.ts";

/** What a pod sees of the machine, read-only. */
const SYSTEM = [
  ...["/usr", "/bin", "/sbin", "/lib", "/lib64", "/sys/devices/system"],
  ...["alternatives", "ld.so.cache", "os-release", "ssl/certs", "pki/ca-trust", "pki/tls/certs"].map(
    (name) => `/etc/${name}`,
  ),
];

/** Where the driver's libraries look for their kernel module, and NCCL for the paths between cards. */
const GPU_SYSTEM = ["/sys/module", "/sys/devices", "/sys/bus/pci", "/sys/class/pci_bus"];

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

/** Mounts a folder of the cache at the path that its programs contain. What the pod changes in it goes below `dir`. */
export async function overlayArguments(folder: string, dir: string, prefix = folder): Promise<string[]> {
  const layers = [join(dir, "upper"), join(dir, "work")];
  for (const layer of layers) await mkdir(layer);
  return ["--overlay-src", folder, "--overlay", ...layers, prefix];
}

/** The driver's libraries find only the cards whose device files a process has. */
function gpuArguments({ uuids, devices }: PodGpus): string[] {
  if (uuids.length === 0) return [];
  return [
    ...GPU_SYSTEM.flatMap((path) => ["--ro-bind-try", path, path]),
    ...devices.flatMap((path) => ["--dev-bind", path, path]),
    ...(devices.includes(WSL_DEVICE) ? ["--setenv", "CUDA_VISIBLE_DEVICES", uuids.join()] : []),
  ];
}

/** `bubblewrap` is the command that starts it in the pod's network. */
export async function namespaceLaunches(
  { hostname, helper, main }: Worker,
  files: PodFiles,
  bubblewrap: readonly string[],
): Promise<Record<"helper" | "main", Launch>> {
  for (const [path, content] of Object.entries(GENERATED)) await writeWithParents(files.root + path, content);
  const { folder, prefix = folder } = files.image;
  const imageMount = folder ? await overlayArguments(folder, files.root, prefix) : [];
  const launch = (container: V1Container): Launch => ({
    isSandbox: true,
    env: { ...imageVariables(files, "", prefix), HOSTNAME: hostname, ...variablesOf(container) },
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
      ...Object.entries(files.tools).flatMap(([path, source]) => ["--ro-bind", source, path]),
      ...(container.volumeMounts ?? []).flatMap(({ name, subPath = "", mountPath, readOnly }) => [
        readOnly ? "--ro-bind" : "--bind",
        join(files.volumes.get(name) ?? files.root, subPath),
        mountPath,
      ]),
      ...(container === main ? [...imageMount, ...gpuArguments(files.gpus)] : []),
      ...(container.command ?? []),
    ],
  });
  return { helper: launch(helper), main: launch(main) };
}
