import { join } from "node:path";
import { newSecret } from "@dekuper/light-cluster";
import { buildDapp, dappFolder } from "@dekuper/provision/app";
import type { Progress } from "@dekuper/provision/progress";
import { isAlive, startDetached } from "../../../cli/src/plugin-api.ts";
import { admitConsumers, appAccounts } from "./admission.ts";
import { freePort } from "./ports.ts";
import { stopProcess, untilReady } from "./processes.ts";
import type { NetworkState } from "./state.ts";

/** The name of the app's server in a market's record. */
export const DAPP = "dapp";
/** Longest time until the server answers, milliseconds. */
const START_MS = 180_000;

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
  const { url, server, isReady, showMarket } = await launchDapp(
    state.networkFile,
    state.path("dapp.log"),
    newSecret(),
    true,
  );
  try {
    // An earlier server that still runs must stay in the record, or `dekuper down` would miss it.
    state.update((record) => ({
      ...record,
      processes: [...record.processes.filter((one) => one.name !== DAPP || isAlive(one.identity)), server],
    }));
  } catch (error) {
    // `dekuper down` has removed the market during the build.
    await stopProcess(server);
    throw error;
  }
  await isReady(signal);
  progress.done(`app at ${url}`);
  await market;
  if (isLight) await admitConsumers(state, await appAccounts(state.require(), new URL(url).origin));
  await showMarket(signal);
  state.update((record) => ({ ...record, dappUrl: url }));
}

/** Serves the app again at the `link` that it had, because a browser keeps its runs under that origin. */
export async function restartDapp(options: DappOptions, link: string | undefined): Promise<void> {
  if (link === undefined) return startDapp(options);
  const { state, signal } = options;
  const { port, hash } = new URL(link);
  const token = new URLSearchParams(hash.slice(1)).get("token") ?? undefined;
  const { server, isReady } = await launchDapp(
    state.networkFile,
    state.path("dapp.log"),
    token,
    false,
    Number(port),
  );
  state.recordProcess(server);
  await isReady(signal);
}

/** Starts the app of a market that may already have runs. So a failure is only reported, and an interruption is none. */
export async function addDapp(options: DappOptions, start = startDapp): Promise<void> {
  const { progress, signal } = options;
  await start(options).catch((error: Error) => {
    if (signal?.aborted) return;
    progress.step("the market runs without the app; `dekuper up --dapp` tries again");
    progress.detail(error.message);
  });
}

/**
 * Starts the server of the built dApp. `isReady` resolves when it answers. With a token, only its URL opens the network file.
 * With `isStarting`, it withholds that file until `showMarket` is called.
 */
export async function launchDapp(
  networkFile: string,
  logFile: string,
  token?: string,
  isStarting = false,
  wantedPort?: number,
) {
  const port = wantedPort ?? (await freePort());
  // `localhost` is ::1 too, where another account could listen at the same port and read the token.
  const url = token ? `http://127.0.0.1:${port}/#token=${token}` : `http://localhost:${port}`;
  const server = startDetached({
    name: DAPP,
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
