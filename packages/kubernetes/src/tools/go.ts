import { renameSync } from "node:fs";
import { delimiter, join } from "node:path";
import { makeOnce } from "../build/make-once.ts";
import { defaultCacheDir } from "../layout.ts";
import { findExecutable, runCommand } from "../machine/command.ts";
import { printProgress, tellEachSecond } from "../progress.ts";
import GO from "./go.conda.json" with { type: "json" };
import { ensureTool } from "./install.ts";
import type { CondaOptions } from "./micromamba.ts";

const OLDEST_MINOR_VERSION = 27;

/** conda-forge's Go is older than this release, and serves only to download it. */
const TOOLCHAIN = "go1.27.5";

/** Returns the variables with which `go` is the user's own if that is new enough, and otherwise a pinned one in the cache. */
export async function goEnvironment(options: CondaOptions): Promise<Record<string, string>> {
  const { env = process.env, cacheDir } = options;
  const own = findExecutable(["go"], env);
  const version = own === undefined ? "" : await runCommand(own, ["version"], { cwd: "/" }).catch(() => "");
  if (Number(/\bgo1\.(\d+)/.exec(version)?.[1]) >= OLDEST_MINOR_VERSION) return {};
  const root = await ensureToolchain(options);
  return {
    PATH: [join(root, "bin"), env.PATH].join(delimiter),
    GOROOT: root,
    GOTOOLCHAIN: "local",
    // Somebody who has no Go expects no ~/go either, and can delete the cache.
    GOPATH: env.GOPATH ?? join(cacheDir, "go"),
    GOFLAGS: "-modcacherw",
  };
}

/** Returns the GOROOT of the pinned release. Go downloads it as a module, and verifies it in its checksum database. */
function ensureToolchain(options: CondaOptions): Promise<string> {
  const root = join(options.cacheDir, "tools", TOOLCHAIN);
  return makeOnce(root, { ...options, lockFile: `${root}.lock` }, async (draft, tell, scratch) => {
    const prefix = await ensureTool(GO, { ...options, onProgress: tell });
    const go = async (GOTOOLCHAIN: string, ...args: string[]): Promise<string> => {
      const folders = { GOROOT: join(prefix, "go"), GOPATH: scratch, GOMODCACHE: join(scratch, "modules") };
      const env = { ...(options.env ?? process.env), ...folders, GOTOOLCHAIN };
      const settings = { cwd: "/", env, signal: options.signal, endsWithUs: true };
      return (await runCommand(join(prefix, "bin/go"), args, settings)).trim();
    };
    const module = `golang.org/toolchain@v0.0.1-${TOOLCHAIN}.linux-${await go("local", "env", "GOHOSTARCH")}`;
    // A switch of toolchains would download it too, but into read-only folders, which `rm -rf` cannot clear.
    await tellEachSecond(
      tell,
      (seconds) => `installing ${TOOLCHAIN}, ${Math.round(seconds)} s`,
      () => go("local", "mod", "download", "-modcacherw", module),
    );
    // The switch makes its programs executable.
    renameSync(await go(TOOLCHAIN, "env", "GOROOT"), draft);
  });
}

// Set-up passes these variables on to scripts that call `go` themselves.
if (import.meta.main) {
  try {
    console.log(
      JSON.stringify(await goEnvironment({ cacheDir: defaultCacheDir(), onProgress: printProgress() })),
    );
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = 1;
  }
}
