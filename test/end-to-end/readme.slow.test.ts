/** A new user's way: the README's commands for a repository, and the three numbered guides. */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";
import { followGuide, readmeExamples, runLines, tutorial } from "./guides.ts";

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

describe("a new user", { concurrency: 1 }, () => {
  const user = new User();
  const { env, project: folder } = user;
  before(() => user.json("up"));
  after(() => user.json("down"));

  it("gets from a script to a resumed run on four GPUs by the three guides", async () => {
    const place = join(folder, "tutorial");
    for (const guide of tutorial) await followGuide(guide, place, env);
    const log = readFileSync(join(place, "resumed", "log"), "utf8");
    assert.match(log, /step 400 loss [\d.]+ on 4 GPUs/);
    assert.doesNotMatch(log, /step 20 loss/);
  });

  it("launches, extends, moves, stops and resumes a repository's run as the README says", async () => {
    const place = scratchFolder({ "train.py": COUNTING });
    const run = (lines: string) => runLines(lines, place, env);
    await run("git init -q");
    let [starts, output] = [0, ""];
    for (const line of readmeExamples().ownRepository.trim().split("\n")) {
      output += await run(line);
      if (!/^dekuper (run .*--detach|move)/.test(line)) continue;
      const started = `start ${++starts} on 2 GPUs`;
      await until(started, async () => (await run("dekuper logs train || true")).includes(started));
    }
    assert.match(output, /^GPU 1: /m);
    const logs = globSync("train-*/log", { cwd: place }).map((log) => readFileSync(join(place, log), "utf8"));
    assert.match(logs.join(""), /^start 3 on 2 GPUs$/m);
  });
});
