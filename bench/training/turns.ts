import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { stopRun } from "@dekuper/client";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { processOf } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";
import type { Kubectl } from "../bare-jobs.ts";
import { DaemonMeter } from "../daemon-meter.ts";
import { numberIn, say } from "../report.ts";
import { startBareTraining } from "./bare-training.ts";
import { podProcesses } from "./pod-processes.ts";

/** A shared machine's speed changes threefold within a minute, so the turns are short. */
export const TURN_MS = 250;

/** The steps that each side took in its turns, and the share of a core that the daemon used. */
export interface Round {
  readonly ours: number;
  readonly bare: number;
  readonly daemonCores: number;
}

/**
 * Counts the steps of `examples/train-ddp` and of a bare Job with the same script. Both stay alive and have `turns` turns each.
 * Agents and daemon stand still in the bare Job's turns, so that all their work falls into ours.
 */
export async function takeTurns(network: TestMarket, kubectl: Kubectl, turns: number): Promise<Round> {
  const image = network.record.network.images.torch ?? "";
  const read = (path: string) => readFile(new URL(path, import.meta.url), "utf8");
  const [prelude, example] = [await read("turns.py"), await read("../../examples/train-ddp/train.py")];
  const scriptFor = (side: 0 | 1) =>
    prelude + example.replace("range(first, STEPS + 1)", `steps_in_turns(${side}, ${TURN_MS / 1000})`);
  const run = await network.start({
    script: "torchrun train.py",
    inputs: { "train.py": scriptFor(0) },
    resources: { memory: "1Gi", storage: "1Gi", duration: "20m" },
    more: { template: "pytorch", workers: 4, env: { OMP_NUM_THREADS: 1 } },
  });
  await using bare = await startBareTraining(kubectl, image, scriptFor(1));
  await network.untilLogged(run, "step 100 ");
  while (!(await bare.log()).includes("step 100 ")) await sleep(1_000);
  const { pid } = processOf(network, network.provider(0)).identity;
  const agents = await confine(network);
  const result = network.result(run);
  const first = 2 * Math.ceil(Date.now() / TURN_MS / 2);
  const daemon = new DaemonMeter(network.state);
  const busyBefore = daemon.cpuMs();
  for (let turn = first; turn <= first + 2 * turns; turn++) {
    await sleep(turn * TURN_MS - Date.now());
    for (const own of [pid, ...agents]) process.kill(own, turn % 2 ? "SIGSTOP" : "SIGCONT");
  }
  const daemonCores = (daemon.cpuMs() - busyBefore) / (2 * turns * TURN_MS);
  await sleep(2_000); // a rank that began a step alone reports its turn only when the others are back
  await stopRun({ ...network.session, run });
  const steps = (log: string) =>
    [...log.matchAll(/^turn (\d+) (\d+)$/gm)]
      .filter(([, turn]) => Number(turn) >= first && Number(turn) < first + 2 * turns)
      .reduce((all, [, , count]) => all + Number(count), 0);
  const counted = { ours: steps((await result).log), bare: steps(await bare.log()) };
  say(`${counted.ours} steps of ours, ${counted.bare} of the bare Job`);
  return { ...counted, daemonCores };
}

/** Moves all pods to the last core that this process may use. Returns the ids of the agents. */
async function confine(network: TestMarket): Promise<number[]> {
  const core = numberIn(await readFile("/proc/self/status", "utf8"), /^Cpus_allowed_list:.*?(\d+)$/m);
  const pods = await podProcesses(network);
  for (const { pid } of pods)
    await runCommand("taskset", ["--all-tasks", "--cpu-list", "--pid", `${core}`, `${pid}`]);
  return pods.filter(({ isAgent }) => isAgent).map(({ pid }) => pid);
}
