#!/usr/bin/env node
/**
 * Installs what a command of this repository needs, then runs it. Needs no packages itself, only Node 18 or newer.
 *
 *   node scripts/setup.mjs [--with-cluster] [--with-tests] [--with-bench] [--with-go] [--market-only] [-- FILE ARGS...]
 *
 * Installs Node 26, npm 10 and the npm packages, and bundles the command. `--with-cluster` first checks which local market this machine can run,
 * and installs the Debian packages of the embedded Kubernetes if that is the one. `--with-tests` and `--with-bench` add their Debian
 * packages and Go, and `--with-go` only Go. `--market-only` leaves out the npm packages of the app and of the development tools.
 * Then runs FILE under Node 26 in this terminal.
 *
 * Each step is skipped if it was done before, and can be interrupted or run twice at once: it holds a lock, and its
 * result counts only when it is complete. Progress goes to stderr; stdout belongs to the command.
 */
import { spawn, spawnSync } from "node:child_process";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { isBundleFresh } from "../cli/bin/launcher/bundle-stamp.mjs";
import { installSystemPackages } from "../packages/machine/apt.mjs";
import { chooseMode, isDebian, kubernetesBlockers, permanentBlockers } from "../packages/machine/check.mjs";
import { isNodeNewEnough } from "../packages/machine/machine.mjs";
import { exitWith, SetupError, say, toSetupError } from "../packages/machine/messages.mjs";
import { installNode } from "../packages/machine/newer-node.mjs";
import { provideNpm } from "../packages/machine/newer-npm.mjs";
import { installPackages } from "../packages/machine/npm.mjs";
import { handOn } from "../packages/machine/programs.mjs";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const separator = process.argv.indexOf("--");
const options = process.argv.slice(2, separator < 0 ? undefined : separator);
const [file, ...args] = separator < 0 ? [] : process.argv.slice(separator + 1);
/** @type {(flag: string) => boolean} */
const hasFlag = (flag) => args.some((arg) => arg.split("=")[0] === flag);

// The user who typed sudo runs the command from these files too.
if (process.env.SUDO_UID) process.umask(0o022);

// Any failure ends with the code SETUP_FAILED.
try {
  const [withTests, withBench] = ["--with-tests", "--with-bench"].map((name) => options.includes(name));
  const withKubernetes = options.includes("--with-cluster") && (await prepareForKubernetes(withBench));
  // Ubuntu's chromium would bring the service snapd. Tests that lack a program are skipped.
  if (process.getuid?.() === 0 && isDebian()) {
    if (withTests) await installSystemPackages(join(root, "test/debian-packages.txt"));
    if (withBench) await installSystemPackages(join(root, "bench/debian-packages.txt"));
  }
  const node = isNodeNewEnough ? process.execPath : await installNode();
  const trainsSample = ["start", "demo"].includes(args[0]) && !["--sample", "--help", "-h"].some(hasFlag);
  if (withKubernetes && trainsSample) startTorchLayer(node);
  await provideNpm();
  await installPackages(node, options.includes("--market-only") ? "market" : "all");
  if (withTests || withBench || options.includes("--with-go")) provideGo(node);
  bundleCommand(node);
  if (file !== undefined) handOn(node, join(root, file), args);
} catch (thrown) {
  exitWith(toSetupError(thrown));
}

/**
 * Installs the packages of the embedded Kubernetes, if the command's own flags and this machine allow it. Where it cannot run,
 * the command starts a light market, unless Kubernetes is required. Returns whether it will use Kubernetes.
 * @type {(isRequired: boolean) => Promise<boolean>}
 */
async function prepareForKubernetes(isRequired) {
  const flags = { light: hasFlag("--light"), kubernetes: isRequired || hasFlag("--kubernetes") };
  if (hasFlag("--kubeconfig") || chooseMode(flags, permanentBlockers) === "light") return false;
  await installSystemPackages(join(root, "packages/kubernetes/debian-packages.txt")).catch((error) => {
    if (flags.kubernetes) throw error;
    say(toSetupError(error).message);
  });
  const blockers = kubernetesBlockers();
  if (chooseMode(flags, () => blockers) === "kubernetes") return true;
  say(`using a light market: Kubernetes needs ${blockers.join(", ")}`);
  return false;
}

/**
 * Starts the build of the torch image in the background. The command takes over its result, and it ends with this process.
 * @type {(node: string) => void}
 */
function startTorchLayer(node) {
  const program = join(root, "packages/kubernetes/src/images/torch-head-start.ts");
  spawn("setpriv", ["--pdeathsig", "TERM", "--", node, program], { stdio: "ignore" }).unref();
}

/**
 * Puts Go on the PATH: the user's own if it is new enough, or else a pinned one.
 * @type {(node: string) => void}
 */
function provideGo(node) {
  const installer = join(root, "packages/kubernetes/src/tools/go.ts");
  const { status, stdout } = spawnSync(node, [installer], { stdio: ["ignore", "pipe", 2], encoding: "utf8" });
  if (status !== 0)
    throw new SetupError("cannot install Go.", "Read the lines above, or install Go 1.27 or newer yourself.");
  Object.assign(process.env, JSON.parse(stdout));
}

/** Bundles the command if its sources have changed. If that fails, it runs from the sources, and their errors show there. */
function bundleCommand(node) {
  if (!isBundleFresh())
    spawnSync(node, [join(root, "cli", "bundle.mjs"), "--if-changed"], { stdio: "ignore" });
}
