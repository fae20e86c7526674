/** A script that knows nothing of Dekuper goes on in other pods, at other providers. */

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { it } from "node:test";
import { findSavedWork, resumeTask } from "@dekuper/client";
import { parseTaskFile } from "@dekuper/protocol";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { prepareTask } from "../../packages/client/src/task/task.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { TestMarket } from "../kit/market.ts";

/** Counts its starts at three places, and waits for its end after the first. */
const SCRIPT = `mkdir -p out
for file in out/step $DEKUPER_OUTPUT_DIR/count $CHECKPOINT_DIR/step; do
  count=$(($(cat $file 2>/dev/null || echo 0) + 1)); echo $count > $file; printf "$count "
done
cat rate; echo "the run's" > rate; cp out/step $DEKUPER_OUTPUT_DIR/copy; cp out/step copy
[ $count -gt 1 ] || sleep 600
`;

/** Returns a new folder with a task that runs `SCRIPT`. */
export function countingProject(name: string, more: { duration: string; gpu?: string }): string {
  const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", ...more };
  const task = {
    name,
    template: "batch",
    command: "cat copy || true; sh train.sh",
    inputs: ["train.sh", "rate"],
    resources,
  };
  return scratchFolder({ "task.yaml": JSON.stringify(task), "train.sh": SCRIPT, rate: "first\n" });
}

/** `gpu` chooses the provider. */
export function testResumeByCommand(network: TestMarket, gpu: string): void {
  it("goes on with --resume after its time limit, with a longer one and a changed input", async () => {
    const limited = countingProject("limited", { duration: "8s", gpu });
    const file = join(limited, "task.yaml");
    const { user } = await network.consumer();
    const run = async (...more: string[]) => {
      const command = user.start("run", file, "--yes", "--wait", "--to", join(limited, "got"), ...more);
      return { code: await command.ended, shown: command.stdout() + command.stderr() };
    };
    assert.match((await run()).shown, /time limit.*--resume/s);
    await writeFile(file, (await readFile(file, "utf8")).replace('"8s"', '"30m"'));
    await writeFile(join(limited, "rate"), "second\n");
    const { code, shown } = await run("--resume");
    assert.equal(code, 0, shown);
    assert.match(shown, /^1\n2 2 2 second$/m);
    assert.equal(await readFile(join(limited, "got/output/out/step"), "utf8"), "2\n");
  });
}

export function testResumeElsewhere(network: TestMarket, from: LocalProvider, to: LocalProvider): void {
  it("gets each worker's files from the earlier node to another provider, although nobody followed the run", async () => {
    const { market, links, key, token } = network.session;
    const command = `if [ -e sum ]; then md5sum -c sum && cat rank $CHECKPOINT_DIR/* > /output/found
      else head -c 10000000 /dev/urandom > model; md5sum model > sum; echo $NODE_RANK | tee rank $CHECKPOINT_DIR/$NODE_RANK; fi`;
    const resources = { cpu: 1, memory: "64Mi", storage: "128Mi", duration: "30m" };
    const file = parseTaskFile(
      JSON.stringify({ name: "two", template: "batch", workers: 2, command, resources }),
    );
    const earlier = await network.start({
      at: [from],
      script: command,
      resources,
      more: { workers: 2, output: undefined },
    });
    await network.until(earlier, ({ kind }) => kind === "over");
    const saved = await findSavedWork({ links, key, run: earlier });
    assert.ok(saved !== undefined);
    const fresh = await prepareTask({ file, network: market.network, token, key, salt: saved.salt });
    const { task } = await resumeTask({ market, links, key, task: fresh, saved });
    const { output, log } = await network.result(await network.hire(task, [to]));
    assert.deepEqual([output.get("found"), output.get("worker-1/found")], ["0\n0\n1\n", "1\n0\n1\n"], log);
  });
}
