/** Runs whose workers are in the clusters of two providers. */

import assert from "node:assert/strict";
import { it } from "node:test";
import { stopRun } from "@dekuper/client";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { PARTITION_TIMEOUT_SECONDS } from "../../oracle/src/peers/mesh/sites.ts";
import { blockPorts, killMeshRelay, passTime, restartDaemon } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import type { TrainingWatch } from "../kit/training-watch.ts";
import { assertOneCurve, startLockstep } from "./lockstep.ts";

/** Cuts the line between a run's providers until both have noticed it and `meanwhile` has returned. */
async function partition(
  network: TestMarket,
  watch: TrainingWatch,
  how: "drop" | "reject",
  meanwhile: () => Promise<void>,
): Promise<void> {
  const nodes = await Promise.all(watch.run.leases.map(({ node }) => network.session.market.node(node)));
  await using _ = await blockPorts(
    nodes.flatMap(({ offer }) => offer?.links?.door ?? []),
    how,
  );
  await watch.until("broken link", () => watch.sites.every((site) => site?.links?.[0]?.isUp === false));
  await meanwhile();
}

/** No other test may use `harmed` meanwhile, nor the mesh relay of `other`. */
export function testTwoProviders(network: TestMarket, harmed: LocalProvider, other: LocalProvider): void {
  const at = [harmed, other];

  it("a training stands still in both halves of a partition, and keeps its connection when that heals", async () => {
    using watch = await startLockstep(network, at);
    const [{ run }, from] = [watch, watch.lines.length];
    await partition(network, watch, "drop", () => assert.rejects(watch.progress(3)));
    await watch.progress();
    await watch.until("link", () => watch.sites.every((site) => site?.links?.[0]?.isUp));
    assert.equal(watch.run, run);
    assert.ok(!watch.lines.slice(from).includes("the connection is lost"));
    await assertOneCurve(watch);
  });

  it("torchrun reaches a worker at another provider, and connections work again after daemon and door were killed", async () => {
    const run = await network.start({
      at,
      script: `torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR sum.py && echo summed || exit
        if [ $NODE_RANK = 1 ]; then exec python3 -m http.server 5000; fi
        until [ -e /output/go ]; do sleep 0.2; done
        until python3 -c 'import urllib.request as u; u.urlopen("http://worker-1:5000/sum.py")'; do sleep 1; done
        echo again`,
      inputs: {
        "sum.py": `import torch, torch.distributed as dist
dist.init_process_group("gloo")
total = torch.full((1_000_000,), dist.get_rank() + 1.0)
dist.all_reduce(total)
print(dist.get_world_size(), "processes,", int(total.max()), "in all")
`,
      },
      resources: { memory: "1Gi", storage: "1Gi", duration: "30m" },
      more: { template: "pytorch", workers: 2, providers: 2, env: { OMP_NUM_THREADS: "1" } },
    });
    const summed = new Set<number>();
    await network.until(run, (event) => {
      if (event.kind === "log" && /^summed$/m.test(Buffer.from(event.bytes).toString()))
        summed.add(event.rank);
      return summed.size === 2;
    });
    await killMeshRelay(network, harmed);
    await restartDaemon(network, harmed);
    await network.exec(run, ["touch", "/output/go"]);
    await network.untilLogged(run, "again");
    const { market, links } = network.session;
    await stopRun({ market, links, run });
    const { log } = await network.result(run);
    assert.match(log, /^2 processes, 3 in all$/m);
  });
}

/** Moves the chain's clock forward. */
export function testCutOff(network: TestMarket, ...at: readonly LocalProvider[]): void {
  it("both halves of a partition stop their pay after ten minutes, and go on from their checkpoints", async () => {
    using watch = await startLockstep(network, at);
    const { run } = watch;
    await partition(network, watch, "reject", async () => {
      await passTime(network, PARTITION_TIMEOUT_SECONDS);
      const ends = () => watch.lines.filter((line) => line.includes("out of reach for 10 minutes"));
      await watch.until("end of both", () => ends().length === 2);
    });
    const from = watch.lines.length;
    await watch.until("two new orders", () => watch.run.orders.length === run.orders.length + 2);
    await watch.progress();
    assert.equal(watch.run.orders.length, run.orders.length + 2);
    assert.ok(watch.earliestStep(from) > 2);
    await stopRun({ ...network.session, run: watch.run });
  });
}
