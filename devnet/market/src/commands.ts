import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { readTaskFile } from "@dekuper/client/node";
import { metricsOnDisk } from "@dekuper/client/node/internal/results";
import { DekuperError, parseProviders, shellQuote } from "@dekuper/protocol";
import { isDappBuilt } from "@dekuper/provision/app";
import { repositoryRoot } from "@dekuper/provision/checkout";
import { terminalProgress } from "@dekuper/provision/progress";
import type { Hex } from "viem";
import { type CommandContext, type Handler, isAlive, stateFolder } from "../../../cli/src/plugin-api.ts";
import { addDapp, startDapp } from "./dapp.ts";
import { printDemo } from "./demo/page.ts";
import { runDemo, type Sample, samples } from "./demo/run.ts";
import { stopNetwork } from "./down.ts";
import { withLightFallback } from "./fallback.ts";
import { distributionOf, type ModeFlags, modeOf, requireMode } from "./mode.ts";
import { privateHostsOf, requirePrivateHosts } from "./private-hosts.ts";
import { restartEndedParts } from "./restart.ts";
import { NetworkState, type SharedFolder } from "./state.ts";
import { describe, warnOfOtherMarket } from "./status.ts";
import { isShared, shareMarket, sudoUserOf } from "./sudo.ts";
import { startNetwork, type UpOptions } from "./up.ts";
import { watchNetwork } from "./watch.ts";

interface PartOptions extends ModeFlags {
  readonly state?: string;
  readonly providers: string;
  readonly deployerKey?: Hex;
  readonly agentImage?: string;
  readonly image?: string;
  readonly privateHost?: readonly string[];
}

/** `dekuper up`: starts the local network, or shows the one that runs, after restarting its parts that have ended. */
export const up: Handler<PartOptions & { dapp?: boolean }> = async (context, _, options) => {
  const plan = await planOf(context, options, true);
  const { state, progress } = plan;
  const isRunning = state.load()?.processes.some(({ identity }) => isAlive(identity)) === true;
  if (isRunning) {
    requirePrivateHosts(state.load()?.providers ?? [], plan.hosts ?? {});
    requireMode(options, state.require().network.light);
    if (!(await restartEndedParts(state, progress, context.signal)))
      progress.detail("this market runs already; to change it, run `dekuper down` first");
  } else {
    await withLightFallback(startNetwork, plan, options);
    if (context.signal.aborted) await stopNetwork(state, progress);
  }
  const shared = shareWithSudoUser(context.env, state);
  if (options.dapp === true && state.require().dappUrl === undefined)
    await startDapp({ ...plan, isLight: state.require().network.light !== undefined });
  if (shared && !context.out.json) context.out.line(`\nTo use it without sudo:\n${exportState(shared.dir)}`);
  return describe(state, [`dekuper run ${shellQuote(helloTask())}`, `${shared ? "sudo " : ""}dekuper down`]);
};

/** `dekuper down` */
export const down: Handler<{ state?: string }> = async ({ env }, _, options) => {
  const state = new NetworkState(options.state ?? stateFolder(env));
  const result = await stopNetwork(state, terminalProgress());
  return {
    json: result,
    print: (out) => {
      if (isShared(state))
        out.paragraph(
          "This account runs no market. `sudo dekuper down` stops one that was started with sudo.",
        );
      else if (!result.stopped) out.line("Nothing runs.");
    },
  };
};

interface DemoOptions extends PartOptions {
  readonly sample: string;
  readonly task?: string;
  readonly keep?: boolean;
}

/** `dekuper demo`: a network of its own for one task. */
export const demo: Handler<DemoOptions> = async (context, _, options) => {
  const { task: taskFile, keep = false } = options;
  const sample = readSample(options.sample);
  const ownState = keep
    ? stateFolder(context.env)
    : join(tmpdir(), `dekuper-network-${randomUUID().slice(0, 8)}`);
  const providers = await providersFor(taskFile, options.providers);
  const plan = await planOf(
    context,
    { ...options, providers, state: options.state ?? ownState },
    sample === "train",
  );
  const { state, progress } = plan;
  const { signal } = context;
  await withLightFallback(startNetwork, { ...plan, keepFinishedPods: keep }, options);
  const result = await runDemo(state, {
    sample,
    taskFile,
    progress,
    signal,
    owner: sudoUserOf(context.env),
  }).finally(() => (keep && !signal.aborted ? undefined : stopNetwork(state, progress)));
  const figures = await metricsOnDisk(result.outputPath);
  if (keep) shareWithSudoUser(context.env, state);
  return {
    json: result,
    exitCode: result.outcome === "Success" ? 0 : 1,
    print: (out) => {
      printDemo(out, result, figures);
      if (keep) out.next("dekuper down");
    },
  };
};

/** `dekuper start`: everything with the app and a sample task, until Ctrl-C or `dekuper down`. */
export const startUntilInterrupted: Handler<PartOptions> = async (context, _, options) => {
  const plan = await planOf(context, options, true);
  const { state, progress } = plan;
  const { out } = context;
  warnOfOtherMarket(out, state);
  // The sample needs no app, so a build of it comes last.
  const withDapp = await isDappBuilt();
  // If this finds another network there, that one must keep running.
  await withLightFallback(startNetwork, { ...plan, withDapp }, options);
  const { network, providers } = state.require();
  const shared = shareWithSudoUser(context.env, state);
  const ended = new AbortController();
  const signal = AbortSignal.any([context.signal, ended.signal]);
  const wasRemoved = watchNetwork(state, progress, signal).finally(() => ended.abort());
  try {
    const result = await runDemo(state, {
      sample: "train",
      progress,
      signal,
      owner: sudoUserOf(context.env),
    });
    printDemo(out, result, await metricsOnDisk(result.outputPath));
    // The other terminal may not have this one's DEKUPER_STATE.
    const folder = resolve(state.dir);
    const isDefault = !shared && folder === stateFolder({ ...context.env, DEKUPER_STATE: "" });
    const setState = isDefault ? "" : `${exportState(shared?.dir ?? folder)}\n`;
    out.line(
      `\nFor the command, type this in another terminal:\n${setState}alias dekuper=${shellQuote(shellQuote(join(repositoryRoot, "cli/bin/dekuper.mjs")))}`,
    );
    if (providers.some(({ clusterDir, isSimulated }) => clusterDir !== undefined && !isSimulated))
      out.line(
        "\nThe sample ran on the CPU. To train your own script on this machine's GPU:\n" +
          "dekuper run --gpu 1 train.py\n" +
          "The first GPU task downloads PyTorch for CUDA, which is several gigabytes.",
      );
    if (!withDapp) {
      out.line("\nThe command works now. The app's link follows once the app is built.\n");
      await addDapp({ state, progress, signal, isLight: network.light !== undefined });
    }
    if (!signal.aborted) {
      const { dappUrl } = state.require();
      out.line(`\n${dappUrl ? `Open ${dappUrl}\n` : ""}Ctrl-C stops everything.`);
    }
  } catch (error) {
    ended.abort();
    if (!(await wasRemoved)) throw error;
  } finally {
    // By now the folder may belong to a newer market.
    if (await wasRemoved) progress.done("stopped by `dekuper down`");
    else await stopNetwork(state, progress);
  }
  return { json: { stopped: true }, print: () => undefined };
};

const exportState = (folder: string): string => `export DEKUPER_STATE=${shellQuote(folder)}`;

/** Returns the folder in which the user who typed sudo finds the market. */
function shareWithSudoUser(env: NodeJS.ProcessEnv, state: NetworkState): SharedFolder | undefined {
  const user = sudoUserOf(env);
  // A market in another state folder is not meant to be anybody's default.
  const isDefault = resolve(state.dir) === stateFolder({ ...env, DEKUPER_STATE: "" });
  return user && (state.require().shared ?? shareMarket(state, user, isDefault ? undefined : ""));
}

function helloTask(): string {
  const path = "examples/hello/task.yaml";
  return existsSync(path) ? path : join(repositoryRoot, path);
}

/** Returns the number of providers to start: as many as were asked for, and at least those that the task needs. */
async function providersFor(taskFile: string | undefined, asked: string): Promise<string> {
  if (taskFile === undefined) return asked;
  const { providers = 1 } = await readTaskFile(taskFile);
  const { fewest, most = fewest } = parseProviders(providers);
  return Number(asked) < most ? `${most}` : asked;
}

function readSample(text: string): Sample {
  const known = Object.keys(samples) as Sample[];
  const found = known.find((name) => name === text);
  if (found !== undefined) return found;
  throw new DekuperError("USAGE", `--sample: got ${text}, expected ${known.join(" or ")}.`);
}

/** What to start, from the options. */
async function planOf(
  { env, signal }: CommandContext,
  options: PartOptions,
  withTorch: boolean,
): Promise<UpOptions> {
  const { rpcUrl, deployerKey, kubeconfig: kubeconfigs, agentImage, image } = options;
  if ((rpcUrl === undefined) !== (deployerKey === undefined))
    throw new DekuperError("USAGE", "--rpc-url and --deployer-key go together.");
  const missing = kubeconfigs?.find((path) => !existsSync(path));
  if (missing !== undefined) throw new DekuperError("USAGE", `--kubeconfig: there is no file ${missing}.`);
  if (!/^[1-9]\d?$/.test(options.providers))
    throw new DekuperError(
      "USAGE",
      `--providers: got ${options.providers}, expected a whole number from 1 to 99.`,
    );
  const progress = terminalProgress();
  return {
    state: new NetworkState(options.state ?? stateFolder(env)),
    progress,
    mode: modeOf(options, progress.detail),
    distribution: distributionOf(options),
    providers: Number(options.providers),
    images: withTorch ? ["busybox", "torch", "dekuper"] : ["busybox", "dekuper"],
    rpcUrl,
    deployerKey,
    kubeconfigs,
    agentImage,
    hosts: await privateHostsOf(options.privateHost),
    ...(image !== undefined && { imageNames: { torch: image, busybox: image } }),
    signal,
  };
}
