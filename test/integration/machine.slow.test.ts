/** Tasks that name only their GPUs, on real pods with real torch. `packages/client/test/fit.test.ts` has the rules. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it, type TestContext } from "node:test";
import type { RunHandle } from "@dekuper/client";
import { connect } from "@dekuper/client/node";
import { TestMarket } from "../kit/market.ts";

const network = await TestMarket.open({ providers: 2, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

async function aUser(t: TestContext) {
  const {
    user: { stateDir },
    session,
  } = await network.consumer();
  const dekuper = await connect({ network: network.record.network, key: session.key, stateFolder: stateDir });
  t.after(() => dekuper.close());
  const path = join(stateDir, "task.yaml");
  const start = (fields: object, options: { resume?: boolean } = {}) => {
    writeFileSync(path, JSON.stringify({ name: "x", gpu: 1, duration: "20m", ...fields }));
    return dekuper.run(path, { to: join(stateDir, crypto.randomUUID()), ...options });
  };
  return { start };
}

/** Returns the log up to a text, or to the run's end. */
async function logOf(run: RunHandle, until?: string): Promise<string> {
  let log = "";
  for await (const event of run.events()) {
    if (event.kind === "log") log += Buffer.from(event.bytes).toString();
    if (until !== undefined && log.includes(until)) break;
  }
  return log;
}

describe("a task that names only its GPUs", { concurrency: 2, timeout: 1_200_000 }, () => {
  it("gets its share of each provider, through a move, a second start and a resume", async (t) => {
    const { start } = await aUser(t);
    const command = 'echo "$PYTHON_CPU_COUNT vCPUs, saved: $(ls /output)"; touch /output/state; sleep 900';
    const task = { template: "batch", command };
    const run = await start(task);
    await logOf(run, "saved:");
    const first = (await run.overview()).record?.run;
    assert.ok(first !== undefined && first.spec.resources.storageMiB > 2048);
    assert.equal(first.leases[0]?.fit?.excess, undefined, "it costs the list price");
    await run.move();
    const [moved] = (await run.overview()).record?.run?.leases ?? [];
    assert.notEqual(moved?.node, first.leases[0]?.node);
    assert.ok(moved?.fit !== undefined && moved.fit.size.storageMiB <= first.spec.resources.storageMiB);
    assert.equal((await start(task)).id, run.id, "it is the same work");
    await run.stop();
    await run.result();
    const resumed = await start(task, { resume: true });
    assert.match(await logOf(resumed, "state"), /saved: state/);
    await resumed.stop();
  });

  it("ends with the cause if a torch for the CPU would train at their price, unless they are simulated", async (t) => {
    const { start } = await aUser(t);
    const ended = async (command: string) => {
      const run = await start({ template: "pytorch", keep: "10m", command });
      return { log: await logOf(run), ...(await run.result()) };
    };
    const model = "import torch; y = torch.nn.Linear(1, 1)(torch.ones(1)); print('computed')";
    // With a character device, the kept machine's GPU counts as real.
    const simulated = await ended(`python3 -c "${model}" && ln -s /dev/null /dev/nvidia9`);
    assert.deepEqual([simulated.end.kind, simulated.log], ["succeeded", "computed\n"]);

    const loader = "import torch; print(len(list(torch.utils.data.DataLoader(range(4), num_workers=1))))";
    const loading = await ended(`test -c /dev/nvidia9 && python3 -c "${loader}"`);
    assert.deepEqual([loading.end.kind, loading.log], ["succeeded", "4\n"]);

    for (const command of [
      `PYTHONPATH=. python3 -c "${model}" | cat; echo went on`,
      `echo "import torch; torch.cuda.is_available()" > /tmp/a.py; torchrun --standalone /tmp/a.py`,
    ]) {
      const { end, log } = await ended(command);
      assert.equal(end.kind, "no-gpu", log);
      assert.match(end.words, /its torch is a build for the CPU/);
      assert.match(log, /dekuper: torch sees none of the task's GPUs, .* is a build for the CPU\..*\n$/);
      assert.doesNotMatch(log, /computed|went on/);
    }
  });
});
