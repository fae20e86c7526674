/** The Container Device Interface: files that tell the runtime `nvidia` what a container needs for each GPU. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type DriverFiles, writeJson } from "../settings.ts";
import { WSL_DEVICE } from "./driver-files.ts";

interface ContainerEdits {
  readonly env?: readonly string[];
  readonly mounts?: readonly object[];
  readonly deviceNodes?: readonly { readonly path: string }[];
}

/** The loader of Debian's and Ubuntu's images searches this folder even without an entry in its cache. */
const LIBRARY_DIR = `/usr/lib/${process.arch === "arm64" ? "aarch64" : "x86_64"}-linux-gnu`;
/** WSL's libraries load the Windows driver's from here. */
const WSL_DRIVERS = "/usr/lib/wsl";

export const readOnlyMount = (hostPath: string, containerPath: string): object => ({
  hostPath,
  containerPath,
  options: ["ro", "rbind"],
});

/** `devices` has the edits of each GPU by its name, and `containerEdits` those of every container with a GPU. */
export function writeCdiFile(
  folder: string,
  devices: ReadonlyMap<string, ContainerEdits>,
  containerEdits: ContainerEdits,
): void {
  const all: ContainerEdits = {
    mounts: [...devices.values()].flatMap(({ mounts = [] }) => mounts),
    deviceNodes: [...devices.values()].flatMap(({ deviceNodes = [] }) => deviceNodes),
  };
  writeJson(join(folder, "nvidia.json"), {
    cdiVersion: "0.5.0",
    kind: "nvidia.com/gpu",
    devices: [...devices, ["all", all]].map(([name, edits]) => ({ name, containerEdits: edits })),
    containerEdits,
  });
}

/** Does the work of `nvidia-ctk cdi generate`, as far as computing needs it. */
export function describeRealGpus(folder: string, uuids: readonly string[], files: DriverFiles): void {
  const devices = uuids.map(
    (uuid) => [uuid, { deviceNodes: [{ path: files.cardDevices[uuid] ?? WSL_DEVICE }] }] as const,
  );
  writeCdiFile(folder, new Map(devices), {
    // Triton looks for the driver only in the loader's cache, which nothing refreshes here.
    env: [`TRITON_LIBCUDA_PATH=${LIBRARY_DIR}`],
    deviceNodes: files.sharedDevices.map((path) => ({ path })),
    mounts: [
      readOnlyMount(files.nvidiaSmi, "/usr/bin/nvidia-smi"),
      ...Object.entries(files.libraries).map(([name, path]) => readOnlyMount(path, join(LIBRARY_DIR, name))),
      ...(existsSync(WSL_DRIVERS) ? [readOnlyMount(WSL_DRIVERS, WSL_DRIVERS)] : []),
    ],
  });
}

/** Returns the first folder whose CDI file names all these GPUs, and only files that exist: a driver update outdates it. */
export function findCdiDir(folders: readonly string[], uuids: readonly string[]): string | undefined {
  const file = folders
    .flatMap((folder) => globSync(join(folder, "*.{json,yaml}")))
    .find((path) => {
      const text = existsSync(path) ? readFileSync(path, "utf8") : "";
      const needed = text.match(/(?<=\b(?:hostPath|path)"?: *"?)\/[^\s"]+/g) ?? [];
      const isOfGpus = /\bkind"?:\s*"?nvidia\.com\/gpu\b/.test(text);
      return isOfGpus && uuids.every((uuid) => text.includes(uuid)) && needed.every(existsSync);
    });
  return file && dirname(file);
}
