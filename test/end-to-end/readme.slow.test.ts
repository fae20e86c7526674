/** A new user's commands on a light market: the README's for a repository, the longer guides, and the demo. */

import assert from "node:assert/strict";
import { globSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { Program } from "../kit/program.ts";
import { smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { leftOf } from "../lib/leftovers.ts";
import { checkDemo, type DemoJson } from "./demo-result.ts";
import { followGuide, readmeExamples, runLines, slowGuides } from "./guides.ts";

/** Counts its starts in a checkpoint. It runs until it is stopped, and ends by itself at the third. */
const COUNTING = `import os, pathlib, time
if os.environ["RANK"] == "0":
    checkpoint = pathlib.Path(os.environ["CHECKPOINT_DIR"], "starts")
    start = int(checkpoint.read_text()) + 1 if checkpoint.exists() else 1
    checkpoint.write_text(str(start))
    print("start %d on %s GPUs" % (start, os.environ["WORLD_SIZE"]), flush=True)
    while start < 3:
        time.sleep(1)
`;

const market = await TestMarket.open({ mode: "light", providers: 2, images: ["busybox", "torch"] });
after(() => market[Symbol.asyncDispose]());

describe("a new user", { concurrency: 2 }, () => {
  for (const guide of slowGuides)
    it(`can do what docs/${guide} says`, async () => {
      const { user } = await market.consumer();
      await followGuide(guide, user.project, user.env);
    });

  it("launches, extends, moves, stops and resumes a repository's run as the README says", async () => {
    const { user } = await market.consumer();
    user.write({ "train.py": COUNTING });
    const run = (lines: string) => runLines(lines, user.project, user.env);
    await run("git init -q");
    let [starts, output] = [0, ""];
    for (const line of readmeExamples().ownRepository.trim().split("\n")) {
      output += await run(line);
      if (!/^dekuper (run .*--detach|move)/.test(line)) continue;
      const started = `start ${++starts} on 2 GPUs`;
      await until(started, async () => (await runHere(["logs", "train"], user)).stdout.includes(started));
    }
    assert.match(output, /^GPU 1: /m);
    const logs = globSync("train-*/log", { cwd: user.project }).map((log) => user.read(log));
    assert.match(logs.join(""), /^start 3 on 2 GPUs$/m);
  });

  it("runs a task at two providers with npm run -s demo, which leaves nothing", async (t) => {
    const command = `echo '{"step": 1, "loss": 0.5}' > /output/metrics.jsonl`;
    const task = JSON.stringify(smallTask("across", command, { providers: 2, workers: 4 }));
    const [state, file] = [scratchFolder(), join(scratchFolder({ "task.yaml": task }), "task.yaml")];
    const args = ["run", "-s", "demo", "--", "--light", "--json", "--task", file, "--state", state];
    const demo = await new Program("npm", args).json<DemoJson>();
    t.after(() => rmSync(join(demo.outputPath, "..", ".."), { recursive: true, force: true }));
    await checkDemo(demo, 4, 2);
    assert.ok(demo.heartbeats.peers >= 1 && demo.heartbeats.received >= 1, "the two nodes hear each other");
    assert.match(readFileSync(demo.metricsPath ?? "", "utf8"), /"loss": 0\.5/);
    assert.deepEqual(await leftOf(state), []);
  });
});
