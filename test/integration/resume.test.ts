/** A script that knows nothing of Dekuper goes on in other pods, at other providers. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import {
  findOffers,
  findSavedWork,
  prepareTask,
  replaceRun,
  resumeTask,
  startRun,
  watchRun,
} from "@dekuper/client";
import { folderSink, loadTask } from "@dekuper/client/node";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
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

  it("gets each worker's files from the earlier node to another provider, although nobody followed the run", async () => {
    const { market, links, key, runs: store, token } = network.session;
    const command = `if [ -e sum ]; then md5sum -c sum && cat rank $CHECKPOINT_DIR/* > /output/found
      else head -c 10000000 /dev/urandom > model; md5sum model > sum; echo $NODE_RANK | tee rank $CHECKPOINT_DIR/$NODE_RANK; fi`;
    const resources = { cpu: 1, memory: "64Mi", storage: "128Mi", duration: "5m" };
    const file = parseTaskFile(
      JSON.stringify({ name: "two", template: "batch", workers: 2, command, resources }),
    );
    const earlier = await network.start({
      script: command,
      resources,
      more: { workers: 2, output: undefined },
    });
    await network.until(earlier, ({ kind }) => kind === "over");
    const saved = await findSavedWork({ links, key, run: earlier });
    assert.ok(saved !== undefined);
    const fresh = await prepareTask({ file, network: market.network, token, key, salt: saved.salt });
    const { task } = await resumeTask({ market, links, key, task: fresh, saved });
    const { offers } = await findOffers({
      market,
      links,
      task,
      without: earlier.leases.map(({ node }) => node),
    });
    const { output, log } = await network.result(await startRun({ market, links, key, store, task, offers }));
    assert.deepEqual([output.get("found"), output.get("worker-1/found")], ["0\n0\n1\n", "1\n0\n1\n"], log);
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
