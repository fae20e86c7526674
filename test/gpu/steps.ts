import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { clusterLayout } from "@dekuper/kubernetes";
import { stopNetwork } from "../../devnet/market/src/down.ts";
import { type ModeFlags, modeOf } from "../../devnet/market/src/mode.ts";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { findingsOf, hasFailedTest, statusAt } from "../../devnet/market/src/self-test.ts";
import { type LocalProvider, NetworkState } from "../../devnet/market/src/state.ts";
import { startNetwork } from "../../devnet/market/src/up.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { type ClusterSettings, readJson } from "../../packages/kubernetes/src/settings.ts";
import { terminalProgress } from "../../packages/provision/src/progress.ts";
import { root } from "../lib/run-suite.ts";
import { resultsIn, writePrograms, writeShortTune } from "./programs/list.ts";
import { reportOf, type Section } from "./report.ts";

export interface GpuTest extends ModeFlags {
  readonly gpus: number;
  /** Where the checks compute. Simulated GPUs need `cpu`. */
  readonly device: "cuda" | "cpu";
  /** By digest, for Kubernetes. Default: the local market's own. */
  readonly image?: string | undefined;
  readonly reportFile: string;
  readonly signal: AbortSignal;
}

/** The checks of task/checks.py. */
export const CHECKS = ["tools", "kernel", "compile", "extension", "nccl", "fsdp", "dekuper.torch"] as const;
const TESTED_MS = 120_000;

/** Returns whether all has passed. Whatever happens, it writes the report and removes the market. */
export async function testOnGpus(test: GpuTest): Promise<boolean> {
  const { gpus, image, reportFile, signal } = test;
  writeFileSync(reportFile, ""); // fails now, and not after the download
  // /tmp may be in memory.
  const folder = mkdtempSync(join(process.env.TMPDIR ?? "/var/tmp", "dkp-gpu-"));
  const [state, progress] = [new NetworkState(join(folder, "market")), terminalProgress()];
  const indexHosts = await indexHostsOf(process.env);
  const project = join(folder, "programs");
  const tasks = await writePrograms(project, { network: indexHosts ?? ["*"] });
  const programs = tasks.flatMap((task) => task.programs);
  const results = new Map<string, string>(
    ["market", "self-test", ...CHECKS, "run", ...programs, "tune", "example", "as-user-1000"].map((name) => [
      name,
      "did not run",
    ]),
  );
  const sections: Section[] = [];
  const env = {
    ...process.env,
    DEKUPER_STATE: state.dir,
    XDG_CONFIG_HOME: join(folder, "config"),
    NO_COLOR: "1",
  };

  /** Shows a program's output, and adds it to the report. */
  const run = async (title: string, file: string, args: readonly string[], cwd = root) => {
    const child = spawn(file, args, { cwd, env, signal, stdio: ["ignore", "pipe", "pipe"] });
    const start = Date.now();
    let text = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (piece: string) => {
        text += piece;
        process.stderr.write(piece);
      });
    const [code] = await once(child, "close").catch((error: Error) => [error.message]);
    const seconds = Math.round((Date.now() - start) / 1000);
    sections.push({ title: `${title}: ends with ${code} after ${seconds} s`, text, hasFailed: code !== 0 });
    for (const [name, result] of resultsIn(text)) results.set(name, result);
    return { isOk: code === 0, text };
  };
  const dekuper = (args: readonly string[], cwd?: string) =>
    run(`dekuper ${args[0]} ${args[1]}`, process.execPath, [join(root, "cli/bin/dekuper.mjs"), ...args], cwd);
  /** The GPU may still be in use while the previous run's pod is removed. */
  const launch = (args: readonly string[], cwd: string) => dekuper([...args, "--yes", "--wait"], cwd);
  /** A step that throws ends the test. */
  const step = async (name: string, work: () => Promise<boolean>) => {
    signal.throwIfAborted();
    results.set(name, "failed");
    if (await work()) results.set(name, "passed");
  };

  try {
    await run("commit", "git", ["describe", "--always", "--dirty"]);
    await run("system", "sh", [
      "-c",
      "uname -srm; grep PRETTY /etc/os-release; nvidia-ctk --version; nvidia-smi",
    ]);
    await step("market", async () => {
      await startNetwork({
        ...{ state, progress, signal, providers: 1, mode: modeOf(test) },
        allowsUnisolated: true, // the market runs only this checkout's tasks
        hosts: await privateHostsOf(["huggingface.co", ...(indexHosts ?? [])]),
        ...(image === undefined ? { images: ["busybox", "torch"] } : { imageNames: { torch: image } }),
        // The self-test comes later, because a market that fails to start deletes its logs.
        adaptCluster: async (cluster) => (cluster.light ? cluster : { ...cluster, isSimulated: true }),
      });
      if (image !== undefined) await pullImage(state.require().clusterDirs[0] ?? "", image, signal);
      return true;
    });
    const [provider] = state.require().providers as [LocalProvider];
    const config = ["--config", join(provider.nodeDir, "node.yaml")];
    const onKubernetes: typeof step = state.require().network.light
      ? async (name) => void results.set(name, "skipped")
      : step;
    await onKubernetes("self-test", () =>
      passSelfTest(state, provider, signal).finally(() => dekuper(["node", "status", ...config])),
    );
    await step("run", async () => {
      const task = writeTask(join(folder, "task"), test);
      return (await launch(["run", "task.yaml"], task)).isOk;
    });
    if (test.device === "cpu") for (const name of programs) results.set(name, "skipped");
    else for (const { file } of tasks) await launch(["run", file], project);
    await step("tune", async () => {
      const { isOk, text } = await launch(writeShortTune(project), project);
      return isOk && (test.device === "cpu" || text.includes("on 1x GPU"));
    });
    const runExample = async (to: string): Promise<boolean> => {
      const flags = ["--gpu", "1", "--env", "STEPS=10", "--rebuild", "--to", to];
      const { isOk } = await launch(["run", join(root, "examples/fine-tune/task.yaml"), ...flags], folder);
      return isOk && existsSync(join(folder, to, "output/adapter/adapter_model.safetensors"));
    };
    await step("example", () => runExample("as-root"));
    await onKubernetes("as-user-1000", async () => {
      await passSelfTest(state, provider, signal, { DEKUPER_ORACLE_USER_NAMESPACES: "false" });
      return runExample("as-user");
    });
  } catch (error) {
    const { message, hint = "" } = error as Error & { hint?: string };
    sections.unshift({ title: "error", text: `${message}\n${hint}`, hasFailed: true });
    console.error(`${message}\n${hint}`);
  }

  const summary = [...results].map(([name, result]) => `${name.padEnd(22)}${result}`).join("\n");
  const logs = globSync(
    "providers/*/{node/daemon.log,cluster/cluster.log,cluster/log/{containerd,kubelet,supervisor}.log}",
    {
      cwd: state.dir,
    },
  ).map((path) => ({ title: `the end of ${path}`, text: readFileSync(join(state.dir, path), "utf8") }));
  const title = `npm run test:gpu, with ${gpus} GPUs and ${image ?? "the market's own torch"}`;
  writeFileSync(reportFile, reportOf(`${title}\n\n${summary}`, [...sections, ...logs]));
  console.log(`\n${summary}`);
  await stopNetwork(state, progress);
  rmSync(folder, { recursive: true, force: true });
  return [...results.values()].every((result) => result === "passed" || result === "skipped");
}

/** Pulls from outside the cluster, with this machine's DNS and proxy, and shows the progress. */
export async function pullImage(clusterDir: string, image: string, signal: AbortSignal): Promise<void> {
  const { clusterFile, containerdSocket } = clusterLayout(clusterDir);
  const ctr = join(readJson<ClusterSettings>(clusterFile)?.binDir ?? "", "ctr");
  const args = ["--address", containerdSocket, "--namespace", "k8s.io", "images", "pull", "--local", image];
  console.error(`Pulling ${image}`);
  const child = spawn(ctr, args, {
    signal,
    stdio: ["ignore", process.stdout.isTTY ? "inherit" : "ignore", "pipe"],
  });
  const [said, [code]] = await Promise.all([child.stderr.toArray(), once(child, "close")]);
  if (code !== 0) throw new Error(`${image} cannot be pulled: ${Buffer.concat(said).toString().trim()}`);
}

/** Starts the daemon again with its self-test, and waits until it sells GPUs. */
export async function passSelfTest(
  state: NetworkState,
  provider: LocalProvider,
  signal: AbortSignal,
  env: Readonly<Record<string, string>> = {},
): Promise<boolean> {
  const daemon = state.require().processes.find(({ name }) => name === `${provider.name} daemon`);
  if (daemon !== undefined) await stopProcess(daemon);
  await startDaemon(state, { ...provider, isSimulated: false }, { signal, env, mayFailTest: true });
  for (const end = Date.now() + TESTED_MS; ; await sleep(1_000, undefined, { signal })) {
    const status = await statusAt(provider.statusUrl);
    if (status.gpus.free > 0) return true;
    if (hasFailedTest(status) || Date.now() > end)
      throw new Error(["The node does not sell its GPUs.", ...findingsOf(status)].join("\n"));
  }
}

function writeTask(folder: string, { gpus: gpu, device, image }: GpuTest): string {
  cpSync(join(import.meta.dirname, "task"), folder, { recursive: true });
  const task = {
    name: "gpu-test",
    template: "pytorch",
    command: `python3 checks.py ${CHECKS.join(" ")}`,
    inputs: ["checks.py"],
    env: {
      DEVICE: device,
      TRIED_IMAGE: image ?? "",
      GPUS: String(gpu),
      NCCL_DEBUG: "INFO",
      NCCL_DEBUG_SUBSYS: "INIT",
    },
    resources: { gpu, duration: "1h" },
  };
  writeFileSync(join(folder, "task.yaml"), JSON.stringify(task)); // JSON is YAML.
  return folder;
}
