/**
 * Builds user-mode-linux from the kernel source of Debian 13's backports. Debian's own build has no cpuset controller, and lacks
 * the families of nftables that the cluster, ufw and Docker use.
 */
import { createHash } from "node:crypto";
import { copyFileSync, globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { type CacheOptions, makeOnce } from "../../packages/kubernetes/src/build/make-once.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { tellEachSecond } from "../../packages/kubernetes/src/progress.ts";
import { openPrivateApt } from "../../packages/kubernetes/src/tools/private-apt.ts";
import { aptSourceOf } from "./systems.ts";

const CONFIG = join(import.meta.dirname, "uml.config");

/** Returns the path of the kernel, which is a program. */
export async function ensureUserModeLinux(options: CacheOptions): Promise<string> {
  const key = createHash("sha256").update(readFileSync(CONFIG)).digest("hex").slice(0, 12);
  const folder = join(options.cacheDir, "guests", `uml-${key}`);
  await makeOnce(folder, { ...options, lockFile: `${folder}.lock` }, (draft, tell, scratch) =>
    tellEachSecond(
      tell,
      (seconds) => `building user-mode-linux, ${Math.round(seconds)} s`,
      () => build(draft, scratch),
    ),
  );
  return join(folder, "linux");
}

async function build(output: string, scratch: string): Promise<void> {
  const run = (program: string, ...args: string[]) =>
    runCommand(program, args, { cwd: scratch, endsWithUs: true });
  const only = (pattern: string): string => globSync(pattern, { cwd: scratch })[0] ?? pattern;
  const apt = await openPrivateApt(scratch, {
    sources: [aptSourceOf("trixie-backports")],
    architecture: "amd64",
  });
  // Backports drop old versions within months, so a pin would not last. The metapackage names the current one.
  await apt("download", "linux-source");
  const depends = await run("dpkg-deb", "--field", only("linux-source_*.deb"), "Depends");
  await apt("download", depends.trim().replace(/ .*/, ""));
  await run("dpkg-deb", "--extract", only("linux-source-*.deb"), ".");
  await run("tar", "--extract", "--file", only("usr/src/linux-source-*.tar.xz"));
  const source = only("linux-source-*/Makefile").replace("/Makefile", "");
  const make = (...args: string[]) => run("make", "--silent", "-C", source, "ARCH=um", ...args);
  await make(`KCONFIG_ALLCONFIG=${CONFIG}`, "allnoconfig");
  await make(`--jobs=${availableParallelism()}`, "linux");
  copyFileSync(join(scratch, source, "linux"), join(output, "linux"));
}
