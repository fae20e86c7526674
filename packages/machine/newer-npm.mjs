/** Installs npm 10 into the user's cache, for machines whose own is older. Debian's npm 9 cannot read our `overrides`. */
import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, rmSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { withLock } from "./lock.mjs";
import { cacheDir, findOnPath } from "./machine.mjs";
import { withProgress } from "./messages.mjs";
import { runNpm } from "./programs.mjs";

const VERSION = "10.9.4";
const OLDEST_MAJOR = 10;

/**
 * Puts that npm on this process's PATH, unless the machine's own will do.
 * @type {() => Promise<void>}
 */
export async function provideNpm() {
  const own = ownVersion();
  if (own === undefined || Number.parseInt(own, 10) >= OLDEST_MAJOR) return;
  const home = join(cacheDir, `npm-${VERSION}`);
  if (!existsSync(home))
    await withLock("npm", async (lock) => {
      if (existsSync(home)) return;
      const staging = join(cacheDir, "npm-staging");
      rmSync(staging, { recursive: true, force: true });
      mkdirSync(staging, { recursive: true });
      const args = ["install", "--prefix", staging, "--no-save", "--ignore-scripts", `npm@${VERSION}`];
      await withProgress(`installing npm ${VERSION} (this is ${own})`, () => runNpm(args, { lock }));
      renameSync(staging, home);
    });
  process.env.PATH = [join(home, "node_modules", ".bin"), process.env.PATH].join(delimiter);
}

/**
 * Reads the version from npm's package, which is quicker than running it. Undefined for a version manager's wrapper.
 * @type {() => string | undefined}
 */
function ownVersion() {
  const program = findOnPath("npm");
  const manifest = program && join(dirname(dirname(realpathSync(program))), "package.json");
  if (!manifest || !existsSync(manifest)) return undefined;
  const { name, version } = JSON.parse(readFileSync(manifest, "utf8"));
  return name === "npm" ? version : undefined;
}
