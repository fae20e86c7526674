/** Resolves the `specs` of `*.conda.json` files, and rewrites their checksums: `node scripts/lock-tools.ts FILE...`. */
import { readFileSync, writeFileSync } from "node:fs";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { runCommand } from "../packages/kubernetes/src/machine/command.ts";
import { ensureMicromamba } from "../packages/kubernetes/src/tools/micromamba.ts";
import { CHANNEL, type CondaPins, PLATFORMS } from "../packages/kubernetes/src/tools/pins.ts";

/** The oldest that Node 26 runs on. */
const GLIBC = "2.28";

const micromamba = await ensureMicromamba({ cacheDir: defaultCacheDir() });

async function solve(specs: readonly string[], platform: string): Promise<Record<string, string>> {
  const args = ["create", "--name", "lock", "--dry-run", "--json", "--platform", platform];
  const env = { ...process.env, CONDA_OVERRIDE_GLIBC: GLIBC, CONDA_OVERRIDE_CUDA: "" };
  const plan = await runCommand(micromamba, [...args, "--override-channels", "-c", CHANNEL, ...specs], {
    env,
  });
  const packages: { subdir: string; fn: string; sha256: string }[] = JSON.parse(plan).actions.LINK;
  return Object.fromEntries(packages.map(({ subdir, fn, sha256 }) => [`${subdir}/${fn}`, sha256]));
}

for (const file of process.argv.slice(2)) {
  const pins: CondaPins = JSON.parse(readFileSync(file, "utf8"));
  const locked: Record<string, Record<string, string>> = {};
  for (const platform of Object.values(PLATFORMS)) {
    try {
      locked[platform] = await solve(pins.specs, platform);
    } catch (error) {
      if (platform in pins.locked) throw error;
      console.error(`${pins.name}: the channel has no solution for ${platform}, which stays without a lock`);
    }
  }
  writeFileSync(file, `${JSON.stringify({ ...pins, locked }, null, 2)}\n`);
}
