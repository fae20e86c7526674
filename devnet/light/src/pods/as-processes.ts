/** Runs a worker's containers as plain processes. The agent's package `unconfined` reads the variables that this file sets. */
import { join } from "node:path";
import type { V1Container } from "@kubernetes/client-node";
import { hasNvidiaDevices } from "../../../../packages/kubernetes/src/devices/driver-files.ts";
import { linkPython } from "../images/python.ts";
import { newSecret } from "../secret.ts";
import type { Launch } from "./container.ts";
import { imageVariables, linkWithParents, type PodFiles, variablesOf, type Worker } from "./files.ts";
import { PORTS } from "./network.ts";

/** The agent looks for the public certificate authorities below the pod's root. */
const TRUST_STORES = { "/etc/ssl": "/etc/ssl", "/etc/pki": "/etc/pki" };

export async function processLaunches(
  { hostname, helper, main }: Worker,
  files: PodFiles,
  { address, masterPort }: { readonly address: string; readonly masterPort: number },
): Promise<Record<"helper" | "main", Launch>> {
  const { root, image, volumes, tools, gpus } = files;
  const mounts = (main.volumeMounts ?? []).filter(({ subPath }) => subPath === undefined);
  const links = {
    ...Object.fromEntries(mounts.map(({ name, mountPath }) => [mountPath, volumes.get(name) ?? ""])),
    ...tools,
    ...Object.fromEntries(gpus.devices.map((path) => [path, path])),
    ...TRUST_STORES,
  };
  for (const [path, target] of Object.entries(links))
    if (target !== join(root, path)) await linkWithParents(target, join(root, path));
  const python = join(root, "dekuper/python");
  if (image.folder && image.isPython) await linkPython(image.folder, python, image.prefix);
  const podEnv = {
    ...imageVariables(files, root, image.isPython ? python : image.folder),
    HOSTNAME: hostname,
    TMPDIR: join(root, "tmp"),
    // Gloo would listen at the address of the machine's hostname.
    GLOO_SOCKET_IFNAME: "lo",
    // Nothing hides the device files of other cards.
    ...(hasNvidiaDevices() && { CUDA_VISIBLE_DEVICES: gpus.uuids.join() }),
    DEKUPER_ROOT: root,
    DEKUPER_FOLDERS: [...mounts.map(({ mountPath }) => mountPath), "/workspace"].join(":"),
    DEKUPER_MASTER_PORT: String(masterPort),
    DEKUPER_PROXY_URL: `http://task:${newSecret()}@${address}:${PORTS.proxy}`,
  };
  const launch = (container: V1Container): Launch => {
    const [agent = "", ...args] = container.command ?? [];
    return {
      command: [root + agent, "-peers", `${address}:${PORTS.agent}`, ...args],
      env: { ...podEnv, ...variablesOf(container) },
    };
  };
  // SIGKILL would orphan the task's processes. The agent kills them itself as soon as it loses its helper.
  return { helper: launch(helper), main: { ...launch(main), killSignal: "SIGTERM" } };
}
