import { createHash } from "node:crypto";
import { chmodSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeOnce } from "../build/make-once.ts";
import { KubernetesError } from "../errors.ts";
import { runCommand } from "../machine/command.ts";
import { tellEachSecond } from "../progress.ts";
import { type CondaOptions, ensureMicromamba } from "./micromamba.ts";
import { CHANNEL, type CondaPins, lockedPackages } from "./pins.ts";

/** Installs a tool into the cache, unless it is there, and returns its prefix. Its files are read-only. Throws `CONDA_FAILED`. */
export async function ensureTool(pins: CondaPins, options: CondaOptions): Promise<string> {
  const key = createHash("sha256").update(JSON.stringify(pins)).digest("hex").slice(0, 12);
  const prefix = join(options.cacheDir, "tools", `${pins.name}-${key}`);
  // Conda writes the prefix into the programs, so it cannot be renamed. An empty folder marks it as complete.
  await makeOnce(`${prefix}.done`, { ...options, lockFile: `${prefix}.lock` }, async (_, tell, scratch) => {
    const micromamba = await ensureMicromamba({ ...options, onProgress: tell });
    const env = {
      ...(options.env ?? process.env),
      MAMBA_ROOT_PREFIX: scratch,
      CONDA_PKGS_DIRS: join(scratch, "pkgs"),
      MAMBA_REGISTER_ENVS: "false",
    };
    const run = (...args: string[]): Promise<string> =>
      runCommand(micromamba, args, { env, signal: options.signal, endsWithUs: true });
    rmSync(prefix, { recursive: true, force: true, maxRetries: 3 });
    try {
      const packages = await packageArguments(pins, scratch, run);
      await tellEachSecond(
        tell,
        (seconds) => `installing ${pins.name}, ${Math.round(seconds)} s`,
        () => run("create", "--yes", "--prefix", prefix, ...packages),
      );
    } catch (cause) {
      options.signal?.throwIfAborted();
      const reason = (cause instanceof KubernetesError && cause.details.said) || cause;
      throw new KubernetesError("CONDA_FAILED", `cannot install ${pins.name} from ${CHANNEL}: ${reason}`, {
        cause,
        hint: "check the network and the free disk space, and start again",
      });
    }
    makeFilesReadOnly(prefix);
  });
  return prefix;
}

/** With a lock, micromamba needs no index and no solver, and verifies our checksums. It still uses the user's mirror. */
async function packageArguments(
  pins: CondaPins,
  scratch: string,
  run: (...args: string[]) => Promise<string>,
): Promise<string[]> {
  const packages = lockedPackages(pins);
  if (packages.length === 0) return ["--override-channels", "--channel", CHANNEL, ...pins.specs];
  const settings = JSON.parse(await run("config", "list", "--all", "--json", "channel_alias"));
  const channel = `${settings.channel_alias.replace(/\/$/, "")}/${CHANNEL}`;
  const file = join(scratch, "explicit.txt");
  const urls = packages.map(([path, sha256]) => `${channel}/${path}#${sha256}`);
  writeFileSync(file, ["@EXPLICIT", ...urls, ""].join("\n"));
  return ["--file", file];
}

/** Folders stay writable, so that `rm -rf` can clear the cache. */
function makeFilesReadOnly(folder: string): void {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) makeFilesReadOnly(path);
    else if (entry.isFile()) chmodSync(path, statSync(path).mode & ~0o222);
  }
}
