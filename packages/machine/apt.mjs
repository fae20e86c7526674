/** Installs packages of the machine's own distribution, without enabling or starting any service. Needs only Node 18. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withLock } from "./lock.mjs";
import { cacheDir } from "./machine.mjs";
import { say, withProgress } from "./messages.mjs";
import { run } from "./programs.mjs";

const APT_OPTIONS = ["-q", "-o", "DPkg::Lock::Timeout=600", "-o", "Acquire::Retries=3"];

/** The tools with which the scripts of packages control services. */
const SERVICE_TOOLS = [
  "deb-systemd-helper",
  "deb-systemd-invoke",
  "invoke-rc.d",
  "service",
  "start-stop-daemon",
  "systemctl",
  "update-rc.d",
];

/** @type {(list: string) => string[]} */
export function missingSystemPackages(list) {
  return (readFileSync(list, "utf8").match(/^[^#\s]+/gm) ?? []).filter((name) => !isInstalled(name));
}

/**
 * Installs the missing packages of a `debian-packages.txt`.
 * @type {(list: string) => Promise<void>}
 */
export async function installSystemPackages(list) {
  if (missingSystemPackages(list).length === 0) return;
  await withLock("debian-packages", async (lock) => {
    const missing = missingSystemPackages(list);
    if (missing.length === 0) return;
    const log = join(cacheDir, "apt.log");
    const unfinished = join(cacheDir, "apt-unfinished");
    const guards = writeServiceGuards();
    const PATH = `${guards}:${process.env.PATH}:/usr/sbin:/sbin`;
    // Ubuntu's needrestart would restart the services whose libraries have changed.
    const env = { ...process.env, PATH, DEBIAN_FRONTEND: "noninteractive", NEEDRESTART_SUSPEND: "1" };
    const guarded = ["-o", `DPkg::Path=${guards}:/usr/sbin:/usr/bin:/sbin:/bin`];
    const install = ["install", "--yes", "--no-remove", "--no-install-recommends", ...missing];
    await withProgress(`installing with apt: ${missing.join(" ")}`, async () => {
      // apt's lock on its lists has no timeout, so the update holds ours.
      await run("apt-get", ["update", ...APT_OPTIONS], { env, log, lock }).catch((error) => {
        // One broken source fails the update, though the others may have all that is missing.
        say(`${error.message} Trying the package lists that it has.`);
      });
      // Only our own broken install is ours to finish: the guards would also keep the user's services from starting.
      // dpkg does not wait for its lock. If another install has it, apt-get waits, and names whatever is still broken.
      if (existsSync(unfinished))
        await run("dpkg", ["--configure", "-a"], { env, log }).catch((error) => say(error.message));
      writeFileSync(unfinished, "");
      await run("apt-get", [...install, ...APT_OPTIONS, ...guarded], { env, log });
      rmSync(unfinished);
    });
  });
}

/** @type {(name: string) => boolean} */
function isInstalled(name) {
  // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg-query's own format, not a template
  const query = spawnSync("dpkg-query", ["-W", "-f=${db:Status-Status}\n", name], { encoding: "utf8" });
  return /^installed$/m.test(query.stdout ?? "");
}

/** Returns a folder in which `service-guard.sh` stands in for each of the tools. @type {() => string} */
function writeServiceGuards() {
  const folder = join(cacheDir, "service-guards");
  const script = readFileSync(new URL("service-guard.sh", import.meta.url));
  mkdirSync(folder, { recursive: true });
  for (const tool of SERVICE_TOOLS) writeFileSync(join(folder, tool), script, { mode: 0o755 });
  return folder;
}
