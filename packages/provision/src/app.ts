import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { acquireLock, tellEachSecond } from "@dekuper/kubernetes";
import { repositoryRoot, runNode } from "./checkout.ts";
import type { Progress } from "./progress.ts";

const frontend = join(repositoryRoot, "frontend");
/** The static files that `buildDapp` makes. */
export const dappFolder = join(frontend, "out");
const stampFile = join(dappFolder, ".sources");
/** Longest time to wait for another process that builds, milliseconds. */
const LOCK_MS = 30 * 60_000;
const NEXT_ENV = { NEXT_TELEMETRY_DISABLED: "1", NODE_ENV: "production", DEKUPER_EXPORT: "true" } as const;
/** What the build is made from, as git's pathspecs. */
const SOURCES = [
  "frontend",
  "packages/client",
  "packages/protocol",
  "packages/python",
  "package-lock.json",
  ":!frontend/test",
  ":!packages/*/test/*",
  ":!*.md",
];
/** The pages of the manual that the app includes. */
const MANUAL = [
  "docs",
  ":!docs/internals",
  "SECURITY.md",
  "deploy/README.md",
  "packages/client/README.md",
  "packages/python/README.md",
];

/** Tells whether `dappFolder` was built from today's sources. */
export async function isDappBuilt(): Promise<boolean> {
  return existsSync(stampFile) && readFileSync(stampFile, "utf8") === (await stampOfSources());
}

/**
 * Builds the dApp once for each content of its sources, also if several processes ask at the same time. First it installs the app's
 * npm packages, if set-up has left them for later.
 */
export async function buildDapp(progress: Progress, signal?: AbortSignal): Promise<void> {
  const lock = await acquireLock(join(repositoryRoot, "node_modules", ".dekuper-dapp.lock"), {
    waitMs: LOCK_MS,
    onWait: () => progress.step("waiting for another process that builds the app"),
    signal,
  });
  try {
    if (await isDappBuilt()) return;
    const stamp = await stampOfSources();
    const run = (doing: string, work: () => Promise<unknown>) =>
      tellEachSecond(progress.activity, (seconds) => `${doing}, ${Math.round(seconds)} s`, work);
    progress.step("building the app");
    const install = [join(repositoryRoot, "scripts", "add-app-packages.mjs")];
    await run("installing the app's npm packages", () =>
      runNode("The app's packages could not be installed", install, { env: {}, signal }),
    );
    await run("compiling the app", () =>
      runNode("The app could not be built", [nextBinary(), "build"], {
        cwd: frontend,
        env: NEXT_ENV,
        signal,
      }),
    );
    writeFileSync(stampFile, stamp);
  } finally {
    lock.release();
  }
}

async function stampOfSources(): Promise<string> {
  return (await contentOf(SOURCES)) + (await contentOf(MANUAL));
}

/** A digest over the tracked and untracked (but not ignored) files below these paths. */
async function contentOf(paths: readonly string[]): Promise<string> {
  const args = ["ls-files", "--cached", "--others", "--exclude-standard", "-z", ...paths];
  const { stdout: names } = await promisify(execFile)("git", args, { cwd: repositoryRoot });
  const hash = createHash("sha256");
  for (const name of names.split("\0").filter(Boolean).sort()) {
    const path = join(repositoryRoot, name);
    if (existsSync(path)) hash.update(name).update("\0").update(readFileSync(path));
  }
  return hash.digest("hex");
}

function nextBinary(): string {
  return createRequire(join(frontend, "package.json")).resolve("next/dist/bin/next");
}
