/** NVIDIA's real programs, pinned and cached. */
import { hash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { defaultCacheDir, printProgress } from "@dekuper/kubernetes";
import { makeOnce } from "../../../packages/kubernetes/src/build/make-once.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { type DebianPin, ensureDebianPackage } from "../../../packages/kubernetes/src/tools/debian.ts";
import { goEnvironment } from "../../../packages/kubernetes/src/tools/go.ts";

/** `nvidia-smi` refuses a library of another version. */
export const DRIVER_VERSION = "550.163.01";

const NVIDIA_SMI: DebianPin = {
  path: `pool/non-free/n/nvidia-graphics-drivers/nvidia-smi_${DRIVER_VERSION}-2`,
  sha256: { amd64: "547978bd189284911beace21d83834866026e4d5b2026d8bcb74f6cd147c8be9" },
};
const TOOLKIT = join(import.meta.dirname, "toolkit");
const cache = { cacheDir: defaultCacheDir(), onProgress: printProgress() };

const BUILD_FLAGS = [
  ...["-mod=readonly", "-trimpath", "-buildvcs=false", "-gcflags=all=-l -dwarf=false", "-gcflags=std="],
  // NVIDIA's programs load the driver's libraries only when they run.
  "-ldflags=-s -w -extldflags=-Wl,--export-dynamic,--unresolved-symbols=ignore-in-object-files,-z,lazy",
];

async function go(moduleDir: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, ...(await goEnvironment(cache)), CGO_ENABLED: "1", GOWORK: "off" };
  return runCommand("go", args, { cwd: moduleDir, env, endsWithUs: true });
}

/** Builds packages of a Go module that has no subfolders, by default its tools. Returns the folder of the programs. */
export function ensureGoPrograms(moduleDir: string, packages: readonly string[] = ["tool"]): Promise<string> {
  const sources = readdirSync(moduleDir).map((name) => readFileSync(join(moduleDir, name), "utf8"));
  const key = hash("sha256", JSON.stringify([sources, packages, BUILD_FLAGS])).slice(0, 12);
  const folder = join(cache.cacheDir, "tools", `${basename(moduleDir)}-${key}`);
  return makeOnce(folder, { ...cache, lockFile: `${folder}.lock` }, async (draft, tell) => {
    tell(`building ${basename(moduleDir)}`);
    await go(moduleDir, "build", ...BUILD_FLAGS, "-o", `${draft}/`, ...packages);
  });
}

/** Returns the folder with `nvidia-ctk`, `nvidia-cdi-hook` and `nvidia-container-runtime`. */
export const ensureToolkit = (): Promise<string> => ensureGoPrograms(TOOLKIT);

/** Returns the path of `nvml.h`. */
export async function ensureNvmlHeader(): Promise<string> {
  const { Dir } = JSON.parse(await go(TOOLKIT, "mod", "download", "-json", "github.com/NVIDIA/go-nvml"));
  return join(Dir, "pkg/nvml/nvml.h");
}

/** Returns the path of `nvidia-smi`. */
export async function ensureNvidiaSmi(): Promise<string> {
  return join(await ensureDebianPackage(NVIDIA_SMI, cache), "usr/lib/nvidia/current/nvidia-smi");
}
