/**
 * Installs a clone's npm packages in stages, all from the one lock file, so that a first start waits only for those of the market.
 *
 * The first stage is an `npm ci`. A later one only adds packages, and so may run beside a market that uses the earlier ones.
 * Any stage can be interrupted, even by a power cut. Needs only Node 18.
 */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { withLock } from "./lock.mjs";
import { SetupError, withProgress } from "./messages.mjs";
import { runNpm, withNode } from "./programs.mjs";

/** @import { Stage } from "./npm.d.mts" */

/**
 * @typedef {object} Stamp
 * @property {string} digest Of the lock file.
 * @property {Stage} stage The last one that is complete.
 * @property {string[]} [unfinished] The folders that were missing when an unfinished stage began.
 */

/** The command's bundle has the daemon and both plug-ins. npm does not follow a workspace's dev dependencies from another one. */
export const MARKET_WORKSPACES = ["cli", "devnet/market", "lab"];

/** In the order of installation. Without workspaces, npm installs everything. */
const STAGES = {
  market: { what: "the market's npm packages", workspaces: MARKET_WORKSPACES },
  app: { what: "the app's npm packages", workspaces: [...MARKET_WORKSPACES, "frontend"] },
  all: { what: "all npm packages", workspaces: [] },
};

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const lockFile = join(root, "package-lock.json");
const stampFile = join(root, "node_modules", ".dekuper-setup");
const lockName = `packages-${digestOf(root).slice(0, 12)}`;

/**
 * Installs the packages of a stage and of those before it, under that Node. If the lock file has changed, it replaces all packages.
 * @type {(node: string, stage: Stage) => Promise<void>}
 */
export function installPackages(node, stage) {
  return install(node, stage, async (digest, npm) => {
    rmSync(stampFile, { force: true });
    await npm("ci");
    writeStamp({ digest, stage });
  });
}

/**
 * Does the same, but never replaces a package, so a program that runs from them may call it. It leaves alone an installation
 * that is not set-up's.
 * @type {(node: string, stage: Stage) => Promise<void>}
 */
export async function addPackages(node, stage) {
  const stamp = readStamp();
  if (stamp === undefined || includes(stamp.stage, stage)) return;
  await install(node, stage, () => {
    throw new SetupError(
      "package-lock.json has changed since the packages were installed.",
      "Stop what runs from this clone, and start it again with npm.",
    );
  });
}

/**
 * Adds to the installed packages if they are from today's lock file, and otherwise calls `onOutdated`.
 * @param {string} node
 * @param {Stage} stage
 * @param {(digest: string, npm: (...args: string[]) => Promise<void>) => Promise<void>} onOutdated
 */
async function install(node, stage, onOutdated) {
  const digest = digestOf(readFileSync(lockFile));
  /** @type {(stamp: Stamp | undefined) => boolean} */
  const suffices = (stamp) => stamp?.digest === digest && includes(stamp.stage, stage);
  if (suffices(readStamp())) return;
  await withLock(lockName, async (lock) => {
    const stamp = readStamp();
    if (suffices(stamp)) return;
    const { what, workspaces } = STAGES[stage];
    const selection = ["--include=dev", ...workspaces.map((name) => `--workspace=${name}`)];
    /** @type {(...args: string[]) => Promise<void>} */
    const npm = (...args) => runNpm([...args, ...selection], { cwd: root, env: withNode(node), lock });
    await withProgress(`installing ${what}`, async () => {
      if (stamp?.digest !== digest) return onOutdated(digest, npm);
      // npm takes a half-written package for installed once it has its package.json.
      for (const path of stamp.unfinished ?? []) rmSync(join(root, path), { recursive: true, force: true });
      writeStamp({ ...stamp, unfinished: packageFolders().filter((path) => !existsSync(join(root, path))) });
      // npm replaces a package whose link in .bin is missing, and npm 10 deletes anvil's along with another processor's package.
      await npm("rebuild", "--ignore-scripts");
      await npm("install", "--no-save");
      writeStamp({ digest, stage });
    });
    returnToSudoUser();
  });
}

/** After `sudo npm start`, the clone's owner must be able to add the next stage, as `npm test` does. */
function returnToSudoUser() {
  const { uid, gid } = statSync(root);
  if (process.getuid?.() !== 0 || process.env.SUDO_UID !== `${uid}`) return;
  const folders = new Set(packageFolders().map((path) => path.replace(/node_modules\/.*/, "node_modules")));
  // Some of them belong to a later stage. If chown fails for another reason, that stage names the folder.
  spawnSync("chown", ["-R", "-h", `${uid}:${gid}`, ...folders], { cwd: root, stdio: "ignore" });
}

/** @type {() => string[]} */
function packageFolders() {
  const { packages } = JSON.parse(readFileSync(lockFile, "utf8"));
  return Object.keys(packages).filter((path) => path.includes("node_modules/"));
}

/** @type {(installed: Stage, wanted: Stage) => boolean} */
function includes(installed, wanted) {
  const order = Object.keys(STAGES);
  return order.indexOf(installed) >= order.indexOf(wanted);
}

/** @type {() => Stamp | undefined} */
function readStamp() {
  if (!existsSync(stampFile)) return undefined;
  const text = readFileSync(stampFile, "utf8");
  try {
    return JSON.parse(text);
  } catch {
    return undefined; // a power cut has emptied it
  }
}

/** @type {(stamp: Stamp) => void} */
function writeStamp(stamp) {
  mkdirSync(dirname(stampFile), { recursive: true });
  writeFileSync(`${stampFile}.new`, JSON.stringify(stamp));
  renameSync(`${stampFile}.new`, stampFile);
}

/** @type {(content: string | Buffer) => string} */
function digestOf(content) {
  return createHash("sha256").update(content).digest("hex");
}
