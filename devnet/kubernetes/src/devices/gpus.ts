import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../machine/command.ts";
import { type Gpus, writeJson } from "../settings.ts";
import type { Devices } from "./device-plugin.ts";

export const GPU_RESOURCE = "nvidia.com/gpu";
const SIMULATED_CUDA = "12.8";

/** The labels that NVIDIA's GPU feature discovery sets. One more tells the daemon to try no kernel on simulated GPUs. */
export function gpuLabels({
  count,
  memoryMiB,
  product,
  cuda = SIMULATED_CUDA,
  real,
}: Gpus): Record<string, string> {
  const [major = "", minor = ""] = cuda.split(".");
  return {
    "nvidia.com/gpu.present": "true",
    "nvidia.com/gpu.count": String(count),
    "nvidia.com/gpu.memory": String(memoryMiB),
    "nvidia.com/gpu.product": product,
    "nvidia.com/cuda.runtime-version.major": major,
    "nvidia.com/cuda.runtime-version.minor": minor,
    ...(real === undefined && { "dekuper.io/simulated-gpus": "true" }),
  };
}

/** Like NVIDIA's device plugin, it only names a container's GPUs in a variable. The runtime `nvidia` adds them. */
export function gpuDevices({ count, real }: Gpus): Devices {
  return {
    resource: GPU_RESOURCE,
    ids: real?.ids ?? Array.from({ length: count }, (_, index) => String(index)),
    grant: (ids) => ({ env: { NVIDIA_VISIBLE_DEVICES: ids.join() } }),
  };
}

/** The contents of a simulated GPU's device file, which our `nvidia-smi` reads. */
export function simulatedDevice({ product, memoryMiB }: Gpus): string {
  return JSON.stringify({
    name: product.replaceAll("-", " "),
    uuid: `GPU-${randomUUID()}`,
    "memory.total": String(memoryMiB),
    "memory.used": "0",
    "utilization.gpu": "0",
    "ecc.errors.uncorrected.volatile.total": "0",
  });
}

/** Writes a device file for each simulated GPU into a folder, and the CDI file that names them. `programs` has `nvidia-smi`. */
export function simulateGpus(folder: string, gpus: Gpus, programs: string): void {
  mkdirSync(folder, { recursive: true });
  const mount = (hostPath: string, containerPath: string) => ({
    hostPath,
    containerPath,
    options: ["ro", "bind"],
  });
  const devices = gpuDevices(gpus).ids.map((name) => {
    const file = join(folder, `nvidia${name}`);
    writeFileSync(file, simulatedDevice(gpus));
    return { name, containerEdits: { mounts: [mount(file, `/dev/nvidia${name}`)] } };
  });
  const all = {
    name: "all",
    containerEdits: { mounts: devices.flatMap((one) => one.containerEdits.mounts) },
  };
  writeJson(join(folder, "nvidia.json"), {
    cdiVersion: "0.5.0",
    kind: GPU_RESOURCE,
    devices: [...devices, all],
    containerEdits: { mounts: [mount(join(programs, "nvidia-smi"), "/usr/bin/nvidia-smi")] },
  });
}

/** Where `nvidia-ctk cdi generate` and its service write. */
const CDI_DIRS = ["/etc/cdi", "/var/run/cdi"];

/** Finds this machine's own GPUs, if NVIDIA's CDI file names them and the driver answers. Of several models, it takes the first. */
export async function findRealGpus(cdiDirs = CDI_DIRS, nvidiaSmi = "nvidia-smi"): Promise<Gpus | undefined> {
  const cdiDir = cdiDirs.find(hasNvidiaSpec);
  if (cdiDir === undefined) return undefined;
  const ask = (...args: string[]) => runCommand(nvidiaSmi, args).catch(() => "");
  const list = await ask("--query-gpu=index,name,memory.total", "--format=csv,noheader,nounits");
  const rows = list.split("\n").map((line) => line.split(", "));
  const [, name, memory] = rows[0] ?? [];
  if (name === undefined) return undefined;
  const ids = rows.flatMap(([index = "", other]) => (other === name ? [index] : []));
  const [, cuda = "0.0"] = /CUDA Version\s*: (\d+\.\d+)/.exec(await ask()) ?? [];
  const product = name.replace(/[^\w.]+/g, "-").replace(/-$/, "");
  return { count: ids.length, product, memoryMiB: Number(memory) || 0, cuda, real: { cdiDir, ids } };
}

function hasNvidiaSpec(folder: string): boolean {
  const files = existsSync(folder) ? readdirSync(folder).filter((name) => /\.(json|yaml)$/.test(name)) : [];
  return files.some((name) =>
    /\bkind"?:\s*"?nvidia\.com\/gpu\b/.test(readFileSync(join(folder, name), "utf8")),
  );
}
