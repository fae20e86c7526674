import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { stopRun } from "@dekuper/client";
import type { NetworkFixture } from "../test/lib/network-fixture.ts";
import type { Kubectl } from "./bare-jobs.ts";
import { startBareTraining } from "./bare-training.ts";

/** A shared machine's speed changes threefold within a minute, so the turns are short. */
export const TURN_MS = 2_000;
/** The bare Job has the last turn of each cycle. The daemon's timers run on in it, which adds a third to their cost. */
const [ROUNDS, CYCLES, CYCLE] = [3, 20, 4];

/**
 * Compares the steps of `examples/train-ddp` with those of a bare Job. Both stay alive and take turns. The daemon
 * stands still in the bare Job's turns, so that its work falls into ours. Kubernetes and the agents work in both.
 */
export async function measureSpeed(network: NetworkFixture, kubectl: Kubectl, image: string) {
  const pairs: { ours: number; bare: number }[] = [];
  for (let round = 1; round <= ROUNDS; round++) pairs.push(...(await takeTurns(network, kubectl, image)));
  const sum = (side: "ours" | "bare") => pairs.reduce((steps, pair) => steps + pair[side], 0);
  const ratio = sum("ours") / sum("bare");
  const error = Math.hypot(...pairs.map(({ ours, bare }) => ours - ratio * bare)) / sum("bare");
  return { ratio: Number(ratio.toFixed(3)), standardError: Number(error.toFixed(3)), cycles: pairs.length };
}

async function takeTurns(network: NetworkFixture, kubectl: Kubectl, image: string) {
  const read = (path: string) => readFile(new URL(path, import.meta.url), "utf8");
  const [turns, example] = [await read("turns.py"), await read("../examples/train-ddp/train.py")];
  const scriptFor = (isBare: 0 | 1) =>
    turns +
    example.replace("range(first, STEPS + 1)", `steps_in_turns(${isBare}, ${CYCLE}, ${TURN_MS / 1000})`);
  const run = await network.start({
    script: "torchrun train.py",
    inputs: { "train.py": scriptFor(0) },
    resources: { memory: "1Gi", storage: "1Gi", duration: "20m" },
    more: { template: "pytorch", workers: 4, env: { OMP_NUM_THREADS: 1 } },
  });
  await using bare = await startBareTraining(kubectl, image, scriptFor(1));
  await network.untilLogged(run, "step 100 ");
  while (!(await bare.log()).includes("step 100 ")) await sleep(1_000);
  const { pid } = network.process("provider1 daemon").identity;
  const result = network.result(run);
  const first = CYCLE * Math.ceil(Date.now() / TURN_MS / CYCLE);
  // One cycle more: a rank that began a step alone reports its turn only when the others are back.
  for (let turn = first; turn <= first + CYCLE * (CYCLES + 1); turn++) {
    await sleep(turn * TURN_MS - Date.now());
    process.kill(pid, (turn + 1) % CYCLE ? "SIGCONT" : "SIGSTOP");
  }
  await stopRun({ ...network.session, run });
  const log = (await result).log + (await bare.log());
  const stepsIn = (turn: number) => Number(new RegExp(`^turn ${turn} (\\d+)$`, "m").exec(log)?.[1]);
  const starts = Array.from({ length: CYCLES }, (_, cycle) => first + CYCLE * cycle);
  const oursFrom = (turn: number) => (stepsIn(turn) + stepsIn(turn + 1) + stepsIn(turn + 2)) / 3;
  return starts.map((turn) => ({ ours: oursFrom(turn), bare: stepsIn(turn + 3) }));
}
