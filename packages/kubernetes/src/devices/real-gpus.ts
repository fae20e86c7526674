/** Offers this machine's own GPUs to a cluster. Whatever is wrong with them or their driver, a market can start without them. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { KubernetesError } from "../errors.ts";
import type { Gpus, RealGpus } from "../settings.ts";
import { findDriverFiles } from "./driver-files.ts";
import { findRealGpus } from "./gpus.ts";
import { findNvidiaSmi } from "./nvidia-smi.ts";

export interface RealGpuOptions {
  /** Called with a line for each card that is left out, or with what is missing. */
  readonly onNote: (line: string) => void;
  /** Has the PATH, `LD_LIBRARY_PATH` and `DEKUPER_REAL_GPUS`. Default: this process's. */
  readonly env?: NodeJS.ProcessEnv;
  readonly signal?: AbortSignal | undefined;
}

/** Where NVIDIA's service and `nvidia-ctk cdi generate` write. */
const CDI_DIRS = ["/var/run/cdi", "/etc/cdi"];
/** A driver that is not loaded yet takes seconds for each GPU. */
const DRIVER_TIMEOUT_MS = 30_000;
const DRIVER_HINT = "Install NVIDIA's driver 525 or newer, and reboot.";

/** Returns undefined if there are none to use. Never throws. */
export async function offerRealGpus(
  options: RealGpuOptions,
): Promise<(Gpus & { real: RealGpus }) | undefined> {
  const { onNote, env = process.env } = options;
  const wanted = env.DEKUPER_REAL_GPUS || "all";
  if (wanted === "none") return undefined;
  const timeout = new AbortController();
  using _timer = setTimeout(() => timeout.abort(), DRIVER_TIMEOUT_MS);
  const signal = AbortSignal.any([timeout.signal, ...(options.signal ? [options.signal] : [])]);
  try {
    const nvidiaSmi = findNvidiaSmi(env);
    if (nvidiaSmi === undefined) {
      if (hasNvidiaCard()) throw new Error("nvidia-smi is missing");
      return undefined;
    }
    // Only Kubernetes uses CDI files, and only root may be able to read them.
    const cdiDirs = process.getuid?.() === 0 ? CDI_DIRS : [];
    const { cards, leftOut, cuda, cdiDir } = await findRealGpus(cdiDirs, nvidiaSmi, { wanted, signal });
    const ids = cards.map(({ uuid }) => uuid);
    if (!ids.every((id) => /^GPU-[\w-]+$/.test(id))) throw new Error("nvidia-smi names no UUID");
    const files = await findDriverFiles(cards, nvidiaSmi, env, signal);
    for (const line of leftOut) onNote(line);
    const [{ name, memoryMiB, capability }] = cards;
    return {
      count: ids.length,
      product: labelValueOf(name),
      memoryMiB,
      cuda,
      real: { ids, capability, cdiDir, files },
    };
  } catch (error) {
    const hint = (error instanceof KubernetesError && error.hint) || DRIVER_HINT;
    onNote(`no real GPU: ${(error as Error).message}. ${hint}`);
    return undefined;
  } finally {
    timeout.abort();
  }
}

const labelValueOf = (name: string): string =>
  name
    .replace(/[^\w.]+/g, "-")
    .slice(0, 63)
    .replace(/^[-_.]+|[-_.]+$/g, "");

/** Looks for a display controller of NVIDIA on the PCI bus. */
function hasNvidiaCard(): boolean {
  return globSync("/sys/bus/pci/devices/*").some((device) => {
    const read = (name: string): string => readFileSync(join(device, name), "utf8");
    return read("vendor").startsWith("0x10de") && read("class").startsWith("0x03");
  });
}
