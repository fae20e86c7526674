import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { stopRun } from "@dekuper/client";
import { runCommand } from "../devnet/kubernetes/src/machine/command.ts";
import type { NetworkFixture } from "../test/lib/network-fixture.ts";
import type { Kubectl } from "./bare-jobs.ts";
import { startBareTraining } from "./bare-training.ts";
import { podProcesses } from "./pod-processes.ts";
import { rounded } from "./report.ts";

/** A shared machine's speed changes threefold within a minute, so the turns are short. */
export const TURN_MS = 250;
/** Each round has new pods, because two sets of the same pods differ by some percent. */
export const [ROUNDS, TURNS] = [5, 120];

/**
 * Compares the steps of `examples/train-ddp` with those of a bare Job. Both stay alive and take turns.
 *
 * All pods, with our agents, share one core. Daemon, client, chain and Kubernetes find room on the others, as
 * in a cluster that reserves the ordered CPUs. Agents and daemon stand still in the bare Job's turns, so that
 * all their work falls into ours.
 */
export async function measureSpeed(network: NetworkFixture, kubectl: Kubectl, image: string) {
  const rounds: Awaited<ReturnType<typeof takeTurns>>[] = [];
  while (rounds.length < ROUNDS) rounds.push(await takeTurns(network, kubectl, image));
  const sum = (of: "ours" | "bare" | "daemonCores") => rounds.reduce((all, round) => all + round[of], 0);
  const ratio = sum("ours") / sum("bare");
  const spread = Math.hypot(...rounds.map(({ ours, bare }) => ours - ratio * bare)) / sum("bare");
  return {
    ratio: Number(ratio.toFixed(3)),
    standardError: Number((spread * Math.sqrt(ROUNDS / (ROUNDS - 1))).toFixed(3)),
    daemonPercent: rounded((100 * sum("daemonCores")) / ROUNDS),
  };
}

async function takeTurns(network: NetworkFixture, kubectl: Kubectl, image: string) {
  const read = (path: string) => readFile(new URL(path, import.meta.url), "utf8");
  const [turns, example] = [await read("turns.py"), await read("../examples/train-ddp/train.py")];
  const scriptFor = (side: 0 | 1) =>
    turns + example.replace("range(first, STEPS + 1)", `steps_in_turns(${side}, ${TURN_MS / 1000})`);
  const run = await network.start({
    script: "torchrun train.py",
    inputs: { "train.py": scriptFor(0) },
    resources: { memory: "1Gi", storage: "1Gi", duration: "20m" },
    more: { template: "pytorch", workers: 4, env: { OMP_NUM_THREADS: 1 } },
  });
  await using bare = await startBareTraining(kubectl, image, scriptFor(1));
  await network.untilLogged(run, "step 100 ");
  while (!(await bare.log()).includes("step 100 ")) await sleep(1_000);
  const agents = await confinePods(network);
  const { pid } = network.process("provider1 daemon").identity;
  const result = network.result(run);
  const first = 2 * Math.ceil(Date.now() / TURN_MS / 2);
  const busyBefore = await busyMs(pid);
  for (let turn = first; turn <= first + 2 * TURNS; turn++) {
    await sleep(turn * TURN_MS - Date.now());
    for (const own of [pid, ...agents]) process.kill(own, turn % 2 ? "SIGSTOP" : "SIGCONT");
  }
  const daemonCores = ((await busyMs(pid)) - busyBefore) / (2 * TURNS * TURN_MS);
  await sleep(2_000); // a rank that began a step alone reports its turn only when the others are back
  await stopRun({ ...network.session, run });
  const steps = (log: string) =>
    [...log.matchAll(/^turn (\d+) (\d+)$/gm)]
      .filter(([, turn]) => Number(turn) >= first && Number(turn) < first + 2 * TURNS)
      .reduce((all, [, , count]) => all + Number(count), 0);
  const counted = { ours: steps((await result).log), bare: steps(await bare.log()) };
  process.stderr.write(`${counted.ours} steps of ours, ${counted.bare} of the bare Job\n`);
  return { ...counted, daemonCores };
}

/** Moves all processes of the cluster's pods to one core. Returns the ids of the agents among them. */
async function confinePods(network: NetworkFixture): Promise<number[]> {
  const core = /Cpus_allowed_list:.*?(\d+)$/m.exec(await readFile("/proc/self/status", "utf8"))?.[1] ?? "0";
  const processes = await podProcesses(network);
  for (const { pid } of processes)
    await runCommand("taskset", ["--all-tasks", "--cpu-list", "--pid", core, `${pid}`]);
  return processes.filter(({ isAgent }) => isAgent).map(({ pid }) => pid);
}

/** Returns the processor time that a process has used, in milliseconds (proc_pid_stat(5): utime and stime). */
async function busyMs(pid: number): Promise<number> {
  const fields = (await readFile(`/proc/${pid}/stat`, "utf8")).replace(/^.*\) /s, "").split(" ");
  return 10 * (Number(fields[11]) + Number(fields[12]));
}
