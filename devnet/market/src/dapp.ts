import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { acquireLock } from "@dekuper/kubernetes";
import { newSecret } from "@dekuper/light-cluster";
import { isAlive, startDetached } from "../../../cli/src/processes.ts";
import { admitConsumers, appAccounts } from "./admission.ts";
import { repositoryRoot, runNode } from "./deploy.ts";
import { freePort, untilReady } from "./processes.ts";
import type { Progress } from "./progress.ts";
import type { NetworkState } from "./state.ts";

const frontend = join(repositoryRoot, "frontend");
/** The static files that `buildDapp` makes. */
export const dappFolder = join(frontend, "out");
/** Longest time to wait for another process that builds, milliseconds. */
const LOCK_MS = 30 * 60_000;
/** Longest time until the server answers, milliseconds. */
const START_MS = 180_000;
const NEXT_ENV = { NEXT_TELEMETRY_DISABLED: "1", NODE_ENV: "production", DEKUPER_EXPORT: "true" } as const;
/** What the build is made from, as git's pathspecs. */
const SOURCES = [
  "frontend",
  "packages",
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

interface DappOptions {
  readonly state: NetworkState;
  readonly progress: Progress;
  readonly signal?: AbortSignal | undefined;
  readonly isLight: boolean;
}

/**
 * Builds the dApp if its sources have changed, serves it on a free port of loopback, and prints its link. Until `market` resolves,
 * the app says that the market is starting.
 */
export async function startDapp(
  { state, progress, signal, isLight }: DappOptions,
  market?: Promise<unknown>,
): Promise<void> {
  await buildDapp(progress, signal);
  signal?.throwIfAborted();
  const token = isLight ? newSecret() : undefined;
  const { url, server, isReady, showMarket } = await launchDapp(
    state.networkFile,
    state.path("dapp.log"),
    token,
    true,
  );
  state.update((record) => ({ ...record, processes: [...record.processes, server] }));
  await isReady(signal);
  progress.done(`app at ${url}`);
  await market;
  if (isLight) await admitConsumers(state, await appAccounts(state.require(), new URL(url).origin));
  await showMarket(signal);
  state.update((record) => ({ ...record, dappUrl: url }));
}

/**
 * Starts the server of the built dApp. `isReady` resolves when it answers. With a token, only its URL opens the network file.
 * With `isStarting`, it withholds that file until `showMarket` is called.
 */
export async function launchDapp(networkFile: string, logFile: string, token?: string, isStarting = false) {
  const port = await freePort();
  // `localhost` is ::1 too, where another account could listen at the same port and read the token.
  const url = token ? `http://127.0.0.1:${port}/#token=${token}` : `http://localhost:${port}`;
  const server = startDetached({
    name: "dapp",
    file: process.execPath,
    args: [join(import.meta.dirname, "static-site.ts"), dappFolder, networkFile, String(port)],
    logFile,
    env: { SITE_TOKEN: token ?? "", SITE_STARTING: `${isStarting}` },
  });
  const request = () =>
    fetch(new URL("/network.json", url), { headers: { authorization: `Bearer ${token}` } });
  const untilStatus = (status: number, signal?: AbortSignal) =>
    untilReady(server, async () => (await request()).status === status, { timeoutMs: START_MS, signal });
  return {
    url,
    server,
    isReady: (signal?: AbortSignal) => untilStatus(isStarting ? 503 : 200, signal),
    showMarket: (signal?: AbortSignal) => {
      if (isAlive(server.identity)) process.kill(server.identity.pid, "SIGUSR2");
      return untilStatus(200, signal);
    },
  };
}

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
