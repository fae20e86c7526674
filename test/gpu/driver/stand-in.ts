/**
 * A machine with NVIDIA's driver, for tests as root on x86-64. Only the driver's libraries are ours, and no kernel runs.
 * All of it lives in a mount namespace of the test's own, which also hides the machine's real cards.
 */
import { cpSync, existsSync, globSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { RTX_4090, type StandInCard } from "./cards.ts";
import { buildLibraries } from "./libraries.ts";
import { ensureNvidiaSmi, ensureToolkit } from "./programs.ts";

export interface StandInDriver {
  /** Default: two RTX 4090. */
  readonly cards?: readonly StandInCard[];
  /** The newest CUDA that the driver runs. Default: 13.0. */
  readonly cuda?: string;
  /** Whether NVIDIA's container toolkit is in /usr/bin, with its CDI file in /etc/cdi. Default: false. */
  readonly hasToolkit?: boolean;
  /** Whether /dev/dxg stands for all cards. Default: false. */
  readonly isWsl?: boolean;
}

/** With `hasToolkit`. */
export const NVIDIA_RUNTIME = "/usr/bin/nvidia-container-runtime";

const DEFAULT_CUDA = "13.0";
const LIBRARIES = "/usr/lib/x86_64-linux-gnu";
const DRIVER_FILES = [
  "/dev/{nvidia*,dxg}",
  "/etc/{cdi,nvidia-container-runtime}",
  "/usr/bin/nvidia-*",
  `${LIBRARIES}/{libcuda.so*,libnvidia-*}`,
];

/** Runs "$@" with its own /usr, /etc and /dev, whose changes stay in memory below $0. */
const WITH_PRIVATE_SYSTEM = `
mount -t tmpfs -o mode=755 tmpfs "$0"
for name in usr etc; do
  mkdir -m 755 "$0/$name" "$0/$name.work"
  mount -t overlay -o "lowerdir=/$name,upperdir=$0/$name,workdir=$0/$name.work" overlay "/$name"
done
cp -ax /dev "$0/dev"
for name in pts shm; do mount --rbind "/dev/$name" "$0/dev/$name"; done
mount --rbind "$0/dev" /dev
for folder in /run/cdi /var/cache/ldconfig; do mkdir -p $folder && mount -t tmpfs tmpfs $folder; done
exec "$@"`;

/**
 * Installs the driver, and lets markets use its cards. The first call starts this program again in a new mount namespace, and
 * returns only there, so make it before any test. A later call replaces the driver.
 */
export async function useStandInDriver(driver: StandInDriver = {}): Promise<void> {
  const { cards = [RTX_4090, RTX_4090], cuda = DEFAULT_CUDA, hasToolkit = false, isWsl = false } = driver;
  enterPrivateSystem();
  process.env.DEKUPER_REAL_GPUS = "all";
  for (const path of globSync(DRIVER_FILES)) rmSync(path, { recursive: true });
  await buildLibraries(LIBRARIES, cards, cuda);
  await runCommand("/sbin/ldconfig", []);
  cpSync(await ensureNvidiaSmi(), "/usr/bin/nvidia-smi");
  const suffixes = ["ctl", "-uvm", "-uvm-tools", ...cards.map(({ minor }, index) => minor ?? index)];
  for (const name of isWsl ? ["dxg"] : suffixes.map((suffix) => `nvidia${suffix}`))
    await runCommand("mknod", ["-m", "666", `/dev/${name}`, "c", "1", "3"]); // the numbers of /dev/null
  if (!hasToolkit) return;
  cpSync(await ensureToolkit(), "/usr/bin", { recursive: true });
  await runCommand("/usr/bin/nvidia-ctk", ["cdi", "generate", "--output=/etc/cdi/nvidia.yaml"]);
}

/** Changes what the installed cards report, also to running pods that are plain processes. */
export const changeCards = (cards: readonly StandInCard[]): Promise<void> =>
  buildLibraries(LIBRARIES, cards, DEFAULT_CUDA);

/** Takes the C and C++ compilers from this test's machine. The driver cannot be changed afterwards. */
export function removeCompilers(): void {
  enterPrivateSystem();
  for (const path of globSync("/usr/{,local/}bin/{cc,c++,gcc,g++,clang,clang++}")) rmSync(path);
}

function enterPrivateSystem(): void {
  const changes = join(defaultCacheDir(), "stand-in-driver");
  // Outside of the namespace, this mount point is empty.
  if (existsSync(join(changes, "dev"))) return;
  mkdirSync(changes, { recursive: true });
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const args = [
    "env",
    "unshare",
    "--mount",
    "--propagation",
    "private",
    "sh",
    "-ec",
    WITH_PRIVATE_SYSTEM,
    changes,
    ...self,
  ];
  (process as Required<typeof process>).execve("/usr/bin/env", args, process.env);
}
