import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { acquireLock } from "@dekuper/kubernetes";
import { newSecret } from "@dekuper/light-cluster";
import { startDetached } from "../../../cli/src/processes.ts";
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

/** Builds the dApp if its sources have changed, and serves it on a free port of loopback. */
export async function startDapp(
  state: NetworkState,
  progress: Progress,
  signal?: AbortSignal,
): Promise<string> {
  await buildDapp(progress, signal);
  const token = state.require().network.light && newSecret();
  const dapp = await launchDapp(state.networkFile, state.path("dapp.log"), token);
  const { url, server } = dapp;
  state.update((record) => ({ ...record, dappUrl: url, processes: [...record.processes, server] }));
  if (token) await admitConsumers(state, await appAccounts(state.require(), new URL(url).origin));
  await dapp.isReady(signal);
  progress.done(`app at ${url}`);
  return url;
}

/**
 * Builds the dApp while `start` runs, which leaves the processor idle at times. If the build fails, `startDapp` repeats it
 * and tells why.
 */
export async function besideDappBuild(
  { progress, signal }: { readonly progress: Progress; readonly signal?: AbortSignal | undefined },
  start: () => Promise<unknown>,
): Promise<void> {
  const failed = new AbortController();
  const until = AbortSignal.any([failed.signal, ...(signal ? [signal] : [])]);
  let isBuilt = false;
  const built = buildDapp(progress, until).then(
    () => {
      isBuilt = true;
    },
    () => undefined,
  );
  try {
    await start();
    if (!isBuilt) progress.step("waiting for the app's build");
  } catch (error) {
    failed.abort();
    throw error;
  } finally {
    await built;
  }
}

/** Starts the server of the built dApp. `isReady` resolves when it answers. With a token, only its URL opens the network file. */
export async function launchDapp(networkFile: string, logFile: string, token?: string) {
  const port = await freePort();
  // `localhost` is ::1 too, where another account could listen at the same port and read the token.
  const url = token ? `http://127.0.0.1:${port}/#token=${token}` : `http://localhost:${port}`;
  const server = startDetached({
    name: "dapp",
    file: process.execPath,
    args: [join(import.meta.dirname, "static-site.ts"), dappFolder, networkFile, String(port)],
    logFile,
    env: { SITE_TOKEN: token ?? "" },
  });
  const answers = async () =>
    (await fetch(new URL("/network.json", url), { headers: { authorization: `Bearer ${token}` } })).ok;
  const isReady = (signal?: AbortSignal) => untilReady(server, answers, { timeoutMs: START_MS, signal });
  return { url, server, isReady };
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
    const stamp = await contentOf(SOURCES);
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
