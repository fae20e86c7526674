import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { tellEachSecond } from "@dekuper/kubernetes";
import { acquireLock } from "@dekuper/protocol/host";
import { stampOfApp } from "./app-sources.ts";
import { repositoryRoot, runNode } from "./checkout.ts";
import type { Progress } from "./progress.ts";

const frontend = join(repositoryRoot, "frontend");
/** The static files that `buildDapp` makes. */
export const dappFolder = join(frontend, "out");
const stampFile = join(dappFolder, ".sources");
/** Longest time to wait for another process that builds, milliseconds. */
const LOCK_MS = 30 * 60_000;
const NEXT_ENV = { NEXT_TELEMETRY_DISABLED: "1", NODE_ENV: "production", DEKUPER_EXPORT: "true" } as const;

/** Tells whether `dappFolder` was built from today's sources. */
export async function isDappBuilt(): Promise<boolean> {
  return existsSync(stampFile) && readFileSync(stampFile, "utf8") === stampOfApp(repositoryRoot);
}

/**
 * Builds the dApp once for each content of its sources, also if several processes ask at the same time. First it installs the app's
 * npm packages, if set-up has left them for later.
 */
export async function buildDapp(progress: Progress, signal?: AbortSignal): Promise<void> {
  const lock = await acquireLock(join(repositoryRoot, "node_modules", ".dekuper-dapp.lock"), {
    waitMs: LOCK_MS,
    onWait: (_, isFirst) => isFirst && progress.step("waiting for another process that builds the app"),
    signal,
  });
  try {
    if (await isDappBuilt()) return;
    const stamp = stampOfApp(repositoryRoot);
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

function nextBinary(): string {
  return createRequire(join(frontend, "package.json")).resolve("next/dist/bin/next");
}
