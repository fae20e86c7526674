import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { acquireLock } from "@dekuper/kubernetes";
import { repositoryRoot, runNode } from "./checkout.ts";
import type { Progress } from "./progress.ts";

const frontend = join(repositoryRoot, "frontend");
/** The static files that `buildDapp` makes. */
export const dappFolder = join(frontend, "out");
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

/** Builds the dApp once for each content of its sources, also if several processes ask at the same time. */
export async function buildDapp(progress: Progress, signal?: AbortSignal): Promise<void> {
  const lock = await acquireLock(join(repositoryRoot, "node_modules", ".dekuper-dapp.lock"), {
    waitMs: LOCK_MS,
    onWait: () => progress.step("waiting for another process that builds the app"),
    signal,
  });
  try {
    const stampFile = join(dappFolder, ".sources");
    const stamp = (await contentOf(SOURCES)) + (await contentOf(MANUAL));
    if (existsSync(stampFile) && readFileSync(stampFile, "utf8") === stamp) return;
    progress.step("building the app");
    const built = { cwd: frontend, env: NEXT_ENV, signal };
    await runNode("The app could not be built", [nextBinary(), "build"], built);
    writeFileSync(stampFile, stamp);
  } finally {
    lock.release();
  }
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
