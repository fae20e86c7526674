import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { taskRegistryAbi } from "@dekuper/protocol";
import { createPublicClient } from "viem";
import { ipc } from "viem/node";
import { IPC_SOCKET } from "../devnet/market/src/private-rpc.ts";
import { LEASE_NAMESPACE_PREFIX, labels } from "../oracle/src/cluster/objects/names.ts";
import type { TestMarket } from "../test/kit/market.ts";
import { root } from "../test/lib/run-suite.ts";
import { type Kubectl, openBareNamespace } from "./bare-jobs.ts";
import { RoundTrips } from "./round-trips.ts";
import { UPTIME_COMMAND, UPTIME_LINE, uptimeMs } from "./uptime.ts";

const BLOCK_MS = 1_000;
const IDLE_WITHIN_MS = 300_000;
/** How long the RPC takes to answer while round trips are counted, in milliseconds. */
export const DISTANT_MS = 500;

/** The times of one `dekuper run`, in milliseconds. */
export interface TimedRun {
  /** From the start of the process until it has printed the task's first line. */
  readonly fromEnter: number;
  /** From the order's block until the task has written that line in its pod. */
  readonly fromOrder: number;
}

/** Times `dekuper run` and `kubectl create job` with the same command and image, on the same idle cluster. */
export class FirstLines implements AsyncDisposable {
  readonly kubectl: Kubectl;
  readonly #market: TestMarket;
  readonly #chain;
  /** Uptime of the newest order's block. The chain tells it, because polling would slow down what is measured. */
  #orderedAt = Number.NaN;
  #count = 0;

  private constructor(market: TestMarket, kubectl: Kubectl) {
    const { deployment } = market.record.network;
    this.#market = market;
    this.kubectl = kubectl;
    const transport = ipc(market.state.path("chain-states", IPC_SOCKET), { reconnect: false });
    this.#chain = createPublicClient({ transport });
    this.#chain.watchContractEvent({
      address: deployment.taskRegistry,
      abi: taskRegistryAbi,
      eventName: "TaskCreated",
      onLogs: () => {
        this.#orderedAt = uptimeMs();
      },
    });
  }

  static async open(market: TestMarket): Promise<FirstLines> {
    const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "1m" };
    const task = { name: "first-line", template: "batch", command: UPTIME_COMMAND, resources };
    await writeFile(market.state.path("task.yaml"), JSON.stringify(task));
    const kubectl = await openBareNamespace(market.record.providers[0]?.kubeconfig ?? "");
    return new FirstLines(market, kubectl);
  }

  /** Runs the task. A person presses Enter at any time between two blocks: `phase`, from 0 to 1, says when. */
  async timeRun(phase: number, networkFile = this.#market.state.networkFile): Promise<TimedRun> {
    const { state } = this.#market;
    await this.#untilIdle(phase);
    const to = state.path(`result-${++this.#count}`);
    const args = ["run", state.path("task.yaml"), "--new", "--yes", "--to", to];
    const enteredAt = uptimeMs();
    const command = spawn(process.execPath, [join(root, "cli/bin/dekuper.mjs"), ...args], {
      env: { ...process.env, DEKUPER_STATE: state.dir, DEKUPER_NETWORK: networkFile },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const ended = once(command, "close");
    const printed = { stdout: "", stderr: "" };
    command.stderr.setEncoding("utf8").on("data", (text: string) => {
      printed.stderr += text;
    });
    let shownAt: number | undefined;
    for await (const text of command.stdout.setEncoding("utf8")) {
      printed.stdout += text;
      if (UPTIME_LINE.test(printed.stdout)) shownAt ??= uptimeMs();
    }
    const [exitCode] = await ended;
    if (exitCode !== 0 || shownAt === undefined)
      throw new Error(`dekuper run ended with ${exitCode}:\n${printed.stdout}\n${printed.stderr}`);
    if (!(this.#orderedAt > enteredAt)) throw new Error("The chain did not tell of the order.");
    return { fromEnter: shownAt - enteredAt, fromOrder: uptimeMs(printed.stdout) - this.#orderedAt };
  }

  /** Runs the task through a distant RPC. Returns the round trips in a row from the command's start until its order is sent. */
  async countRoundTrips(): Promise<number> {
    const { state, record } = this.#market;
    await using rpc = await RoundTrips.open(record.network.rpcUrls[0] ?? "", DISTANT_MS);
    const network: object = JSON.parse(await readFile(state.networkFile, "utf8"));
    const file = state.path("distant.json");
    await writeFile(file, JSON.stringify({ ...network, rpcUrls: [rpc.url] }));
    await this.timeRun(0, file);
    if (rpc.untilSent === undefined) throw new Error("The order did not pass the proxy.");
    return rpc.untilSent;
  }

  /** Runs a Job. Returns the milliseconds from the start of kubectl until the Job has written its first line in its pod. */
  async timeJob(phase: number): Promise<number> {
    const image = this.#market.record.network.images.busybox ?? "";
    await this.#untilIdle(phase);
    const name = `bare-${++this.#count}`;
    const enteredAt = uptimeMs();
    await this.kubectl(["create", "job", name, "--image", image, "--", ...UPTIME_COMMAND]);
    await this.kubectl(["wait", "--for=condition=complete", "--timeout=120s", `job/${name}`]);
    const writtenAt = uptimeMs(await this.kubectl(["logs", `job/${name}`]));
    await this.kubectl(["delete", "job", name, "--cascade=foreground"]);
    return writtenAt - enteredAt;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    (await this.#chain.transport.getRpcClient()).close();
  }

  /** Waits until the cluster has removed the last run, so that neither side pays for that, and then for a phase of the second. */
  async #untilIdle(phase: number): Promise<void> {
    const deadline = performance.now() + IDLE_WITHIN_MS;
    // The canaries' namespace stays for as long as the daemon runs.
    const listing = ["get", "namespaces", "--output", "name", "--selector", `${labels.probe}!=canary`];
    while ((await this.kubectl(listing)).includes(`/${LEASE_NAMESPACE_PREFIX}`)) {
      if (performance.now() > deadline) throw new Error("The last run's namespace is still there.");
      await sleep(500);
    }
    await sleep(BLOCK_MS - ((Date.now() - phase * BLOCK_MS) % BLOCK_MS));
  }
}
