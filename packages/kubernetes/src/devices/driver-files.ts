/** Finds the files of NVIDIA's driver that a pod needs, without NVIDIA's container toolkit. */
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { basename, join } from "node:path";
import { KubernetesError } from "../errors.ts";
import { runCommand } from "../machine/command.ts";
import type { DriverFiles } from "../settings.ts";
import type { Card } from "./nvidia-smi.ts";

/** WSL's one device for all cards. */
export const WSL_DEVICE = "/dev/dxg";
const CONTROL_DEVICE = "/dev/nvidiactl";
const UVM_DEVICE = "/dev/nvidia-uvm";

const DRIVER_LIBRARY = /^lib(cuda|cudadebugger|dxcore|nvcuvid|nvidia-[\w-]+)\.so/;
/** The path in a row of `ldconfig -p` for a 64-bit library. */
const CACHED_LIBRARY = /\([^,]+,[^,)]*64.* => (.+)$/gm;
/** Where Colab, and Kaggle and GKE, mount the driver, without adding it to the loader's cache. */
const MOUNTED_DRIVER_DIRS = ["/usr/lib64-nvidia", "/usr/local/nvidia/lib64"];

export const hasNvidiaDevices = (): boolean => [CONTROL_DEVICE, WSL_DEVICE].some(existsSync);

/** Throws `TOOL_MISSING`, whose hint says what to install. */
export async function findDriverFiles(
  cards: readonly Card[],
  nvidiaSmi: string,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<DriverFiles> {
  const programs = { nvidiaSmi: realpathSync(nvidiaSmi), libraries: await findLibraries(env, signal) };
  if (existsSync(WSL_DEVICE)) return { ...programs, sharedDevices: [WSL_DEVICE], cardDevices: {} };
  const cardDevices = Object.fromEntries(cards.map((card) => [card.uuid, deviceOf(card)]));
  await createUvmDevice(signal);
  const sharedDevices = [CONTROL_DEVICE, UVM_DEVICE, `${UVM_DEVICE}-tools`].filter(existsSync);
  return { ...programs, sharedDevices, cardDevices };
}

function deviceOf({ index, minor }: Card): string {
  const path = `/dev/nvidia${minor}`;
  if (existsSync(path)) return path;
  throw new KubernetesError("TOOL_MISSING", `GPU ${index} has no device file in /dev`, {
    hint: "Install nvidia-modprobe.",
  });
}

/** The first CUDA program after a boot has this device created, which it cannot do from inside a pod. */
async function createUvmDevice(signal: AbortSignal): Promise<void> {
  if (existsSync(UVM_DEVICE)) return;
  const cause = await runCommand("nvidia-modprobe", ["-u", "-c=0"], { signal }).catch(
    (error: Error) => error,
  );
  if (existsSync(UVM_DEVICE)) return;
  throw new KubernetesError("TOOL_MISSING", `${UVM_DEVICE} is missing`, {
    cause,
    hint: "Install nvidia-modprobe, and run `nvidia-modprobe -u -c=0`.",
  });
}

async function findLibraries(env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<Record<string, string>> {
  // CUDA's folders of stubs and of compatibility libraries each have only one of these two.
  const folder = [...(env.LD_LIBRARY_PATH?.split(":") ?? []), ...MOUNTED_DRIVER_DIRS].find((dir) =>
    ["libcuda.so.1", "libnvidia-ml.so.1"].every((name) => existsSync(join(dir, name))),
  );
  const paths = folder
    ? readdirSync(folder).map((name) => join(folder, name))
    : Array.from(
        (await runCommand("/sbin/ldconfig", ["-p"], { signal })).matchAll(CACHED_LIBRARY),
        ([, path = ""]) => path,
      );
  const libraries: Record<string, string> = {};
  for (const path of paths)
    if (DRIVER_LIBRARY.test(basename(path)) && existsSync(path))
      libraries[basename(path)] ??= realpathSync(path);
  if ("libcuda.so.1" in libraries) return libraries;
  throw new KubernetesError("TOOL_MISSING", "the driver has no libcuda.so.1", {
    hint: "Install libcuda1 (Debian) or libnvidia-compute (Ubuntu).",
  });
}
