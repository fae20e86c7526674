/** Inputs with `split`, through the command. */

import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { rm, writeFile } from "node:fs/promises";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import type { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { counter } from "./counter.ts";

const MiB = 2 ** 20;
const inputs = [{ from: "data", split: true }, "data/sums"];
const LIST =
  "echo has $NODE_RANK: $(ls data | grep -v sums) $(cd data; md5sum * | grep -v sums | grep -c -v -F -f sums) wrong";

/** Makes a folder with the files data/a to data/d, of which all have so many bytes or a few less, and their sums. */
function dataOf(size: number): string {
  const files = [..."abcd"].map((name, at) => [name, randomBytes(size - at)] as const);
  const sums = files.map(([name, bytes]) => `${hash("md5", bytes)}  ${name}\n`).join("");
  return scratchFolder({
    ...Object.fromEntries(files.map(([name, bytes]) => [`data/${name}`, bytes])),
    "data/sums": sums,
  });
}

/** Waits until so many workers have listed their files, from a line on. */
function sharesOf(run: FollowedRun, workers: number, from = 0): Promise<string[]> {
  return until("the workers' lists", () => {
    const lists = run.lines.slice(from).flatMap(({ text }) => /has (\d: .*)/.exec(text)?.[1] ?? []);
    if (lists.length >= workers) return lists.sort();
    assert.equal(run.command.child.exitCode, null, run.command.tail());
    return undefined;
  });
}

async function ended(run: FollowedRun, ...words: string[]) {
  const command = run.user.start(...words, run.user.path("task.yaml"));
  await command.ended;
  return command.stdout() + command.stderr();
}

const resources = { cpu: 1, memory: "128Mi", storage: "32Mi", duration: "20m" };

export function testSplitOnKeptMachine(network: TestMarket): void {
  it("a split input fits where the whole does not, and is shared out anew for the next run on a kept machine", async () => {
    const task = {
      name: "kept",
      template: "batch",
      command: LIST,
      resources,
      inputs,
      workers: 2,
      keep: "10m",
      only: [network.provider(0).operator.address],
    };
    await using run = await FollowedRun.start(network, { task, from: dataOf(10 * MiB) });
    assert.deepEqual(await sharesOf(run, 2), ["0: a d 0 wrong", "1: b c 0 wrong"]);
    await run.command.output();
    assert.match(
      await ended(run, "plan", "--verbose"),
      /split +worker-0 gets 2 files, 20.0 MiB\n +worker-1 gets 2 files/,
    );

    for (const path of ["data/a", "got"]) await rm(run.user.path(path), { recursive: true });
    const at = run.lines.length;
    run.follow();
    assert.deepEqual(await sharesOf(run, 2, at), ["0: b 0 wrong", "1: c d 0 wrong"]);
    await run.command.output();
    assert.equal((await run.record()).round, 2);

    await writeFile(run.user.path("data/a"), randomBytes(10 * MiB));
    await writeFile(
      run.user.path("task.yaml"),
      JSON.stringify({
        ...task,
        inputs: ["data"],
        resources: { ...resources, memory: "64Mi" },
        name: "whole",
      }),
    );
    assert.match(await ended(run, "plan"), /of inputs, its storage holds/);
  });
}

/** The market needs three providers. */
export function testSplitAfterMove(network: TestMarket): void {
  it("gives each provider its workers' shares of a split input, which also follow the workers of a resumed run", async () => {
    const task = counter("spread", { inputs, resources, workers: 2, providers: 2 }, { before: LIST });
    await using run = await FollowedRun.start(network, { task, from: dataOf(100_000) });
    assert.deepEqual(await sharesOf(run, 2), ["0: a d 0 wrong", "1: b c 0 wrong"]);
    const at = run.lines.length;
    await run.ask("move", ["--from", (await run.provider(1)).name]);
    await run.line(/has 1: b c 0 wrong/, at);
    await run.line(/step /);
    await run.ask("stop");
    await run.command.ended;

    const again = JSON.parse(run.user.read("task.yaml"));
    await writeFile(
      run.user.path("task.yaml"),
      JSON.stringify({ ...again, workers: 3, providers: 1, only: [network.provider(1).operator.address] }),
    );
    const resumed = run.lines.length;
    run.follow("--resume");
    assert.deepEqual(await sharesOf(run, 3, resumed), ["0: a 0 wrong", "1: b 0 wrong", "2: c d 0 wrong"]);
    await run.line(/began after [1-9]/, resumed);
  });
}
