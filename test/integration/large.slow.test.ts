/** A model under FSDP2 at two providers with two workers each, of which one provider is lost. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { after, it } from "node:test";
import type { MarketMode } from "../../devnet/market/src/mode.ts";
import { loseProvider } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import type { Env } from "../kit/program.ts";
import { sized } from "../kit/sizes.ts";

// Only a real pod holds a worker to its memory.
const mode = sized<MarketMode>("light", "kubernetes");
const network = await TestMarket.open({ mode, providers: 3, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

const ENDED = /ended: rank (\d) of (\d+) bytes has (\w+) and (\[.*\]), loss (\S+) (\S+)/;
const MEMORY_MIB = 1536;
/** By how much of itself a large weight may differ: about 16 roundings of float32. All others are equal bit for bit. */
const ROUNDING = 2e-6;

it("the replacement of a lost provider ends with the survivor's weights, which have learned", async () => {
  const task = {
    name: "large",
    template: "pytorch",
    providers: 2,
    workers: 4,
    command: "exec torchrun too_large.py",
    inputs: ["too_large.py", "trial.py"],
    env: { GLOO_SOCKET_IFNAME: "eth0", ...sized<Env>({ LAYERS: "2" }, {}) },
    resources: { cpu: 1, duration: "1h", memory: `${MEMORY_MIB}Mi`, storage: "512Mi" },
  };
  await using run = await FollowedRun.start(network, { task, from: join(import.meta.dirname, "large") });
  await run.line(/provider 0 joins the run/, 0);
  await run.line(/^\W*(worker-)?0\W.*holding/, 0);
  await run.line(/^\W*(worker-)?2\W.*holding/, 0);
  const [lost, from] = [await run.provider(1), run.lines.length];
  await loseProvider(network, lost);
  console.log(`${lost.name} is lost`);
  await run.line(/provider 1 joins the run after [1-9]/, from);
  console.log("its replacement has joined");
  await run.consumer.exec(await run.record(), ["touch", "/tmp/.dekuper-go"]);
  await run.command.ended;
  assert.equal(run.command.child.exitCode, 0, run.command.tail());
  assert.notEqual((await run.provider(1)).name, lost.name);

  const ends = run.lines.map(({ text }) => ENDED.exec(text)).filter((found) => found !== null);
  assert.equal(ends.length, 4, run.command.tail());
  assert.equal(new Set(ends.map(([, rank, , digest]) => `${rank} ${digest}`)).size, 2, run.command.tail());
  for (const [line, rank, , , large, before, after] of ends) {
    const ours: number[] = JSON.parse(`${large}`);
    const theirs: number[] = JSON.parse(`${ends.find((end) => end[1] === rank)?.[4]}`);
    const apart = ours.filter((weight, at) => !(Math.abs(Number(theirs[at]) / weight - 1) <= ROUNDING));
    assert.deepEqual([ours.length, apart], [theirs.length, []], run.command.tail());
    assert.ok(Number(after) < 0.9 * Number(before), line);
  }
  const bytes = Number(ends[0]?.[2]);
  assert.ok(bytes > sized(32, MEMORY_MIB) * 2 ** 20, `${bytes} bytes`);
});
