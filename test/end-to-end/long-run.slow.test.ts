/** `examples/train-across` on a light market. `test/libraries/frameworks.slow.test.ts` runs it on real pods. */
import assert from "node:assert/strict";
import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, it } from "node:test";
import { readTaskFile } from "@dekuper/client/node";
import { drain, loseProvider } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { isFull, sized } from "../kit/sizes.ts";
import { whyMissing } from "../releases/history.ts";
import { installRelease } from "../releases/install.ts";
import { firstRelease } from "../releases/releases.ts";

const STEPS = sized(1_800, 9_000);
/** Slows the steps down. The last ones crawl until /tmp/.dekuper-go exists, so that no machine finishes before both providers are replaced. */
const PAUSE = `__import__("time").sleep(0.05 if scheduler.last_epoch < ${sized(600, 7_000)} or os.path.exists("/tmp/.dekuper-go") else 1)`;
/** Only a long run comes so close to an undisturbed one. */
const GOAL = sized("learns", "reaches the loss of an undisturbed run within 2 %");

const network = await TestMarket.open({ mode: "light", providers: 4, images: ["torch"] });
after(() => network[Symbol.asyncDispose]());

it("a copy from the first release, with its own outer optimizer, still trains one model", {
  skip: await whyMissing(firstRelease),
}, async () => {
  const example = join(await installRelease(firstRelease), "examples/train-across");
  const { log, output } = await network.result(await network.startExample(example, { workers: 2 }));
  const losses = ["metrics.jsonl", "worker-1/metrics.jsonl"].map(
    (path) => JSON.parse(output.get(path)?.trim().split("\n").at(-1) ?? "{}").loss,
  );
  assert.deepEqual(losses, [losses[0], losses[0]], log);
  assert.ok(Number(losses[0]) < 2.7, log);
});

it(`one model at three providers, of which one drains and one dies, ${GOAL}`, async (context) => {
  const from = network.state.path("example");
  await cp(join(import.meta.dirname, "../../examples/train-across"), from, { recursive: true });
  const script = await readFile(join(from, "train.py"), "utf8");
  await writeFile(join(from, "train.py"), script.replace("    optimizer.step()\n", `$&    ${PAUSE}\n`));
  const file = await readTaskFile(join(from, "task.yaml"));
  const resources = { ...file.resources, duration: "1h" };
  const task = { ...file, providers: 3, workers: 3, resources, env: { ...file.env, STEPS } };

  async function lossOf(run: FollowedRun) {
    for (const rank of [0, 1, 2])
      await run.consumer.exec(await run.record(), ["touch", "/tmp/.dekuper-go"], rank);
    await run.command.output();
    const losses = await Promise.all(
      ["", "worker-1", "worker-2"].map(async (worker) => {
        const lines = (await readFile(run.user.path("got/output", worker, "metrics.jsonl"), "utf8"))
          .trim()
          .split("\n");
        return JSON.parse(lines.at(-1) ?? "").loss;
      }),
    );
    assert.equal(new Set(losses).size, 1, `the providers have different models: ${losses}`);
    return losses[0];
  }

  await using run = await FollowedRun.start(network, { task, from });
  await run.line(/run at ([5-9]\d\d|\d{4}) .* 3 of 3 providers/);
  const [drained, killed] = [await run.provider(1), await run.provider(0)];
  const notice = await drain(drained, "10m");
  const saved = await run.line(/saved at step/, 0);
  const step = Number(/step (\d+)/.exec(saved.text)?.[1]);
  const next = await run.line(/^\W*(worker-)?1\W.*dekuper: step/, run.lines.indexOf(saved));
  assert.match(next.text, new RegExp(`step ${step + 1} here`));
  assert.notEqual((await run.provider(1)).name, drained.name);
  await notice[Symbol.asyncDispose]();
  await loseProvider(network, killed);
  await run.command.until(/ is lost\./);
  await run.line(/^\W*(worker-)?0\W.* 3 of 3 providers/);
  const loss = await lossOf(run);

  context.diagnostic(`loss ${loss}; ${JSON.stringify(await run.goodput())}`);
  assert.ok(loss < 2.7, `it has not learned: ${loss}`);
  assert.deepEqual(
    (await run.record()).former?.map(({ site, isMoved }) => [site, isMoved]),
    [
      [1, true],
      [0, false],
    ],
  );

  if (!isFull) return;
  await using calm = await FollowedRun.start(network, { task, from });
  await calm.line(/3 of 3 providers/);
  const expected = await lossOf(calm);
  assert.ok(expected < 2.5, `the undisturbed run has not learned: ${expected}`);
  assert.ok(loss <= 1.02 * expected, `${loss}, against ${expected}`);
});
