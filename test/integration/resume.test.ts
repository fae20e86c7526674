/** A script that knows nothing of Dekuper goes on in other pods, at other providers. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { replaceRun, watchRun } from "@dekuper/client";
import { folderSink, loadTask } from "@dekuper/client/node";
import { scratchFolder } from "../../protocol/test/scratch.ts";
import { start } from "../lib/command-line.ts";
import { NetworkFixture } from "../lib/network-fixture.ts";

/** Counts its starts at three places, and waits for its end after the first. */
const SCRIPT = `mkdir -p out
for file in out/step /output/count $CHECKPOINT_DIR/step; do
  count=$(($(cat $file 2>/dev/null || echo 0) + 1)); echo $count > $file; printf "$count "
done
cat rate; echo "the run's" > rate; cp out/step /output/copy; cp out/step copy
[ $count -gt 1 ] || sleep 600
`;

function project(name: string, duration: string): string {
  const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration };
  const task = {
    name,
    template: "batch",
    command: "cat copy; sh train.sh",
    inputs: ["train.sh", "rate"],
    resources,
  };
  return scratchFolder({ "task.yaml": JSON.stringify(task), "train.sh": SCRIPT, rate: "first\n" });
}
const [lost, limited] = [project("lost", "5m"), project("limited", "5s")];

describe("a script that saves beside its code", { timeout: 900_000 }, () => {
  let network: NetworkFixture;
  before(async () => {
    network = await NetworkFixture.open({ providers: 2, images: ["busybox"] });
  });
  after(() => network?.[Symbol.asyncDispose]());

  it("goes on with --resume after its time limit, with a longer one and a changed input", async () => {
    const file = join(limited, "task.yaml");
    const run = async (...more: string[]) => {
      const args = ["run", file, "--yes", "--to", join(limited, "got"), ...more];
      const command = start("dekuper", args, { DEKUPER_STATE: network.state.dir });
      return { code: await command.ended, shown: command.stdout() + command.stderr() };
    };
    assert.match((await run()).shown, /time limit.*--resume/s);
    await writeFile(file, (await readFile(file, "utf8")).replace('"5s"', '"5m"'));
    await writeFile(join(limited, "rate"), "second\n");
    const { code, shown } = await run("--resume");
    assert.equal(code, 0, shown);
    assert.match(shown, /^1\n2 2 2 second$/m);
    assert.equal(await readFile(join(limited, "got/output/out/step"), "utf8"), "2\n");
  });

  it("goes on at another provider from this machine's copy, when its own is lost", async () => {
    const { market, links, key, runs: store, token } = network.session;
    const path = join(lost, "task.yaml");
    const run = await network.startFile(path);
    const output = await folderSink(join(lost, "got"));
    for await (const event of watchRun({ market, links, key, run, output }))
      if (event.kind === "output" && (await output.copy())?.shadowed.length === 1) break;
    await network.killDaemon(network.providerOf(run));
    await market.stopLeases(run.taskId);
    const task = await loadTask({ path, network: market.network, token, key, salt: run.spec.salt });
    const replaced = await replaceRun({ market, links, key, store, run, task, output });
    assert.notEqual(replaced.leases[0]?.node, run.leases[0]?.node);
    await network.untilLogged(replaced, "1\n2 2 1 the run's\n"); // this client kept no checkpoint
  });
});
