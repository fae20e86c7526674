/** Finds the files of NVIDIA's driver that a pod needs, without NVIDIA's container toolkit. */
import { existsSync, realpathSync } from "node:fs";
import { KubernetesError } from "../errors.ts";
import { runCommand } from "../machine/command.ts";
import type { DriverFiles } from "../settings.ts";
import type { Card } from "./nvidia-smi.ts";

/** WSL's one device for all cards. */
export const WSL_DEVICE = "/dev/dxg";
const CONTROL_DEVICE = "/dev/nvidiactl";
const UVM_DEVICE = "/dev/nvidia-uvm";

/** A row of `ldconfig -p` for a 64-bit library of the driver. */
const DRIVER_LIBRARY =
  /^\s*(lib(?:cuda|cudadebugger|dxcore|nvcuvid|nvidia-[\w-]+)\.so\S*) \([^,]+,[^,)]*64.* => (.+)$/gm;

export const hasNvidiaDevices = (): boolean => [CONTROL_DEVICE, WSL_DEVICE].some(existsSync);

/** Throws `TOOL_MISSING`, whose hint says what to install. */
export async function findDriverFiles(
  cards: readonly Card[],
  nvidiaSmi: string,
  signal: AbortSignal,
): Promise<DriverFiles> {
  const programs = { nvidiaSmi: realpathSync(nvidiaSmi), libraries: await findLibraries(signal) };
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

async function findLibraries(signal: AbortSignal): Promise<Record<string, string>> {
  const libraries: Record<string, string> = {};
  for (const [, name = "", path = ""] of (await runCommand("/sbin/ldconfig", ["-p"], { signal })).matchAll(
    DRIVER_LIBRARY,
  ))
    if (existsSync(path)) libraries[name] ??= realpathSync(path);
  if ("libcuda.so.1" in libraries) return libraries;
  throw new KubernetesError("TOOL_MISSING", "the driver has no libcuda.so.1", {
    hint: "Install libcuda1 (Debian) or libnvidia-compute (Ubuntu).",
  });
}
