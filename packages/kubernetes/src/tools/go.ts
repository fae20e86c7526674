import { delimiter, join } from "node:path";
import { defaultCacheDir } from "../layout.ts";
import { findExecutable, runCommand } from "../machine/command.ts";
import { printProgress } from "../progress.ts";
import GO from "./go.conda.json" with { type: "json" };
import { ensureTool } from "./install.ts";
import type { CondaOptions } from "./micromamba.ts";

const OLDEST_MINOR_VERSION = 26;

/** Returns the variables with which `go` is the user's own if that is new enough, and otherwise a pinned one in the cache. */
export async function goEnvironment(options: CondaOptions): Promise<Record<string, string>> {
  const { env = process.env, cacheDir } = options;
  const own = findExecutable(["go"], env);
  const version = own === undefined ? "" : await runCommand(own, ["version"], { cwd: "/" }).catch(() => "");
  if (Number(/\bgo1\.(\d+)/.exec(version)?.[1]) >= OLDEST_MINOR_VERSION) return {};
  const prefix = await ensureTool(GO, options);
  return {
    PATH: [join(prefix, "bin"), env.PATH].join(delimiter),
    GOROOT: join(prefix, "go"),
    // Somebody who has no Go expects no ~/go either, and can delete the cache.
    GOPATH: env.GOPATH ?? join(cacheDir, "go"),
    GOFLAGS: "-modcacherw",
    CC: env.CC ?? "gcc",
  };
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
