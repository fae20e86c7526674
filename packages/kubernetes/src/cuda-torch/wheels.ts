/**
 * Installs a build's wheels into the cache. uv unpacks them as they arrive, and all later copies are hard links to those files. So each
 * is downloaded and stored once for all clusters, and an interrupted install keeps the wheels that are complete.
 */
import { hash } from "node:crypto";
import { globSync, mkdirSync, readFileSync, rmSync, statfsSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type CacheOptions, makeOnce } from "../build/make-once.ts";
import { runCommand, succeeds } from "../machine/command.ts";
import type { Progress } from "../progress.ts";
import { lockFileOf, type TorchBuild } from "./builds.ts";

/** Matches the entries of a `site-packages` that the wheels replace. */
export const TORCH_ENTRIES = "{functorch,torch,torchgen,torchvision}{,-*,.egg-info}";

const MEASURE_EVERY_MS = 2_000;
/** On a full disk, clusters evict their pods. */
const SPARE_GIGABYTES = 2;

/** Returns a folder of read-only files to add to a `site-packages`. `prefix` has uv, and a Python of that folder's version. */
export function ensureWheels(build: TorchBuild, prefix: string, options: CacheOptions): Promise<string> {
  const { cacheDir, signal } = options;
  const root = join(cacheDir, "cuda-torch", build.torch);
  const key = hash("sha256", basename(prefix) + readFileSync(lockFileOf(build), "utf8")).slice(0, 12);
  const downloads = join(root, "downloads");
  const lockFile = join(root, "install.lock");
  return makeOnce(join(root, `wheels-${key}`), { ...options, lockFile }, async (draft, tell, scratch) => {
    mkdirSync(downloads, { recursive: true });
    removePartialWheels(downloads);
    requireDisk(downloads, build.gigabytes - (await gigabytesIn(downloads)) + SPARE_GIGABYTES);
    const args = [
      ...[
        "pip",
        "install",
        "--quiet",
        "--requirement",
        lockFileOf(build),
        "--require-hashes",
        "--no-deps",
        "--no-build",
      ],
      ...["--python", join(prefix, "bin/python3"), "--target", draft, "--compile-bytecode"],
      ...["--cache-dir", downloads, "--link-mode=hardlink", "--color=never"],
    ];
    const env = { ...uvDefaults(process.env), ...process.env, TMPDIR: scratch };
    const install = runCommand(join(prefix, "bin/uv"), args, { cwd: scratch, env, signal, endsWithUs: true });
    await withSize(install, downloads, build, tell).finally(() => removePartialWheels(downloads));
    // These scripts would start the wrong Python. The images have a `torchrun` of their own.
    for (const name of ["bin", ".lock"]) rmSync(join(draft, name), { recursive: true, force: true });
    await runCommand("chmod", ["-R", "a+rX", draft]);
    await runCommand("find", [draft, "-type", "f", "-exec", "chmod", "a-w", "{}", "+"]);
  });
}

/** Adds the contents of one folder to another as hard links, or as copies if it is on another file system. */
export async function linkInto(source: string, target: string): Promise<void> {
  mkdirSync(target, { recursive: true });
  const args = ["--archive", "--remove-destination", `${source}/.`, target];
  if (!(await succeeds("cp", ["--link", ...args]))) await runCommand("cp", ["--reflink=auto", ...args]);
}

/** Follows pip's mirror, which may be silent while it fetches a large wheel itself. */
function uvDefaults({ PIP_INDEX_URL }: NodeJS.ProcessEnv): Record<string, string> {
  return { UV_HTTP_TIMEOUT: "180", ...(PIP_INDEX_URL && { UV_INDEX_URL: PIP_INDEX_URL }) };
}

async function withSize(
  work: Promise<unknown>,
  folder: string,
  { gigabytes }: TorchBuild,
  tell: Progress,
): Promise<void> {
  const settled = Promise.allSettled([work]);
  do {
    const size = Math.min(await gigabytesIn(folder), gigabytes);
    tell(`${size.toFixed(2)} of ${gigabytes.toFixed(1)} GB`);
  } while (!(await Promise.race([settled, sleep(MEASURE_EVERY_MS)])));
  await work;
}

/** du complains about folders that uv renames meanwhile, and still prints the sum. */
async function gigabytesIn(folder: string): Promise<number> {
  return (Number.parseInt(await runCommand("sh", ["-c", 'du -sb "$0" || true', folder]), 10) || 0) / 1e9;
}

function removePartialWheels(downloads: string): void {
  for (const name of globSync(".tmp*", { cwd: downloads }))
    rmSync(join(downloads, name), { recursive: true, force: true, maxRetries: 3 });
}

function requireDisk(folder: string, gigabytes: number): void {
  const { bavail, bsize } = statfsSync(folder);
  const free = (bavail * bsize) / 1e9;
  if (free < gigabytes)
    throw new Error(`it needs ${gigabytes.toFixed(1)} GB, and ${free.toFixed(1)} GB are free in ${folder}`);
}
