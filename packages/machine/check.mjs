/** Finds out which local market this machine can run. Set-up calls it before anything is installed, so it needs only Node 18. */
import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { isOnPath } from "./machine.mjs";
import { SetupError } from "./messages.mjs";

const POD_NAMESPACES = ["--net", "--mount", "--pid", "--fork", "--mount-proc"];

const PROBE = fileURLToPath(new URL("probe.sh", import.meta.url));

/**
 * With `isBeforeApt`, it tries only what the programs that are already installed allow.
 * @type {(options?: { isBeforeApt?: boolean }) => string[]}
 */
export function kubernetesBlockers({ isBeforeApt = false } = {}) {
  const blockers = permanentBlockers();
  if (blockers.length > 0) return blockers;
  const probe = ["sh", PROBE, ...(isBeforeApt ? ["--partly"] : [])];
  const { stdout } = spawnSync("unshare", [...POD_NAMESPACES, ...probe], { encoding: "utf8" });
  return stdout.split("\n").filter(Boolean);
}

/** @type {() => string[]} */
export function permanentBlockers() {
  if (process.platform !== "linux") return ["Linux"];
  const isRoot = process.getuid() === 0;
  return [
    ...(isRoot ? [] : ["root"]),
    // They make the images, from Debian's archive.
    ...(["apt-get", "dpkg"].every(isOnPath) ? [] : ["apt"]),
    ...(!isRoot || canRunContainers() ? [] : ["the right to create namespaces and cgroups"]),
  ];
}

/** @type {() => boolean} */
export function isDebian() {
  return /^ID="?debian"?$/m.test(readIfPresent("/etc/os-release")) && isOnPath("dpkg");
}

/** @type {() => boolean} */
export function hasUserNamespaces() {
  return succeeds("unshare", ["--user", "--map-root-user", ...POD_NAMESPACES, "true"]);
}

/**
 * Says why an ordinary user cannot have user namespaces, if Ubuntu's restriction is the cause.
 * @type {() => string | undefined}
 */
export function userNamespaceRestriction() {
  if (readIfPresent("/proc/sys/kernel/apparmor_restrict_unprivileged_userns").trim() !== "1")
    return undefined;
  return "AppArmor restricts user namespaces here: for isolation, start the market with sudo";
}

/** @type {(flags: { light?: boolean, kubernetes?: boolean }, findBlockers?: () => string[]) => "light" | "kubernetes"} */
export function chooseMode({ light = false, kubernetes = false }, findBlockers = kubernetesBlockers) {
  if (light && kubernetes) throw new SetupError("--light and --kubernetes exclude each other.");
  const missing = marketBlockers();
  if (missing.length > 0) {
    throw new SetupError(
      `the local market needs ${listOf(missing)}.`,
      "Open the repository in its dev container (docs/start/local-market.md), or use a market that runs elsewhere: " +
        "`npm run dekuper -- --market FILE run train.py`.",
    );
  }
  if (light) return "light";
  const blockers = findBlockers();
  if (blockers.length === 0) return "kubernetes";
  if (!kubernetes) return "light";
  throw new SetupError(
    `the embedded Kubernetes needs ${listOf(blockers)}.`,
    "Leave out --kubernetes to start a light market, whose pods are local processes.",
  );
}

/**
 * What both kinds of market need, and this machine lacks.
 * @type {() => string[]}
 */
function marketBlockers() {
  if (process.platform !== "linux") return ["Linux"];
  return [
    ...(["x64", "arm64"].includes(process.arch) ? [] : ["an amd64 or arm64 processor"]),
    ...(readIfPresent("/proc/self/maps").includes("/ld-musl-") ? ["glibc"] : []),
    ...(isOnPath("git") ? [] : ["git"]),
    ...(["flock", "setpriv"].every(isOnPath) ? [] : ["util-linux"]),
  ];
}

/**
 * Root in an ordinary container or in a user namespace cannot.
 * @type {() => boolean}
 */
function canRunContainers() {
  const ownsAllUsers = /^\s*0\s+0\s+4294967295\s*$|^$/.test(readIfPresent("/proc/self/uid_map"));
  const hasCgroups = ["/sys/fs/cgroup/cgroup.procs", "/sys/fs/cgroup/memory/cgroup.procs"].some(isWritable);
  return ownsAllUsers && hasCgroups && succeeds("unshare", [...POD_NAMESPACES, "true"]);
}

/** @type {(path: string) => boolean} */
function isWritable(path) {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** @type {(program: string, args: string[]) => boolean} */
const succeeds = (program, args) => spawnSync(program, args, { stdio: "ignore" }).status === 0;

/** @type {(path: string) => string} */
const readIfPresent = (path) => (existsSync(path) ? readFileSync(path, "utf8") : "");

/** @type {(items: string[]) => string} */
const listOf = (items) => new Intl.ListFormat("en-GB").format(items);
