import { setTimeout as sleep } from "node:timers/promises";
import { stopRun } from "@dekuper/client";
import { HEARTBEAT_INTERVAL_MS, PREPAID_SECONDS } from "@dekuper/protocol";
import type { Run } from "../../packages/client/src/model/run.ts";
import { passTime } from "../../test/kit/faults.ts";
import type { TestMarket } from "../../test/kit/market.ts";

/** In an all-reduce of two processes, each sends as many bytes as the tensor has. DistributedDataParallel sends buckets of 25 MiB. */
const ALL_REDUCE = `import os, time, torch, torch.distributed as dist
from statistics import fmean
dist.init_process_group("gloo")
values, times = torch.zeros(2**25), {"whole": [], "buckets": []}
while True:
    while os.path.exists("/tmp/pause"): open("/tmp/paused", "w").close(); time.sleep(0.2)
    for name, buckets in ("whole", [values]), ("buckets", values.split(25 * 2**18)):
        since = time.monotonic()
        for _ in range(3):
            for work in [dist.all_reduce(bucket, async_op=True) for bucket in buckets]: work.wait()
        times[name].append((time.monotonic() - since) / 3)
        if not os.path.exists("/tmp/measured"): print(name, "MB/s", round(2 * values.nbytes / 1e6 / fmean(times[name])), flush=True)
`;
const PAUSE = "rm -f /tmp/paused; touch /tmp/pause; until [ -e /tmp/paused ]; do sleep 0.2; done";
const CLAIM_ROUNDS = 6;
/** A claim is late if the chain does not show it this long after it is due, in milliseconds. */
const CLAIM_MS = 10_000;

/** Saturates the link between two clusters with Gloo's all-reduce. Returns its rates, and how punctual the daemons are meanwhile. It takes turns with `baseline`. */
export async function measureAllReduce(network: TestMarket, turns: number, baseline: () => Promise<unknown>) {
  const run = await network.start({
    script: "torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR sum.py",
    inputs: { "sum.py": ALL_REDUCE },
    resources: { cpu: 2, memory: "2Gi", storage: "1Gi", duration: "12h" },
    more: { template: "pytorch", providers: 2, env: { OMP_NUM_THREADS: "1" } },
  });
  await network.untilLogged(run, "MB/s");
  for (let turn = 0; turn < turns; turn++) {
    await network.exec(run, ["sh", "-c", PAUSE]);
    await baseline();
    await network.exec(run, ["sh", "-c", "rm /tmp/pause; sleep 8"]);
  }
  await network.exec(run, ["touch", "/tmp/measured"]);
  const claims = await countLate(network, run);
  await stopRun({ ...network.session, run });
  const { log } = await network.result(run);
  const last = (rates: RegExp) => Number(log.match(rates)?.at(-1));
  return { whole: last(/(?<=^whole MB\/s ).+/gm), buckets: last(/(?<=^buckets MB\/s ).+/gm), claims };
}

/** Moves the chain's clock from claim to claim. A heartbeat is late if it takes twice the usual time. */
async function countLate(network: TestMarket, { taskId, leases }: Run) {
  const { market, links } = network.session;
  while (!leases.every(({ node }) => links.presence().has(node))) await sleep(500);
  const isLate = new Map<string, boolean>();
  const listening = setInterval(() => {
    for (const { node } of leases) {
      const { receivedAt = 0 } = links.presence().get(node) ?? {};
      isLate.set(`${node} ${receivedAt}`, Date.now() - receivedAt > 2 * HEARTBEAT_INTERVAL_MS);
    }
  }, 100);
  for (let round = 0; round < CLAIM_ROUNDS; round++) {
    const dueAt = Number((await market.head()).timestamp) + PREPAID_SECONDS / 2;
    await passTime(network, PREPAID_SECONDS / 2);
    await sleep(CLAIM_MS);
    for (const { index } of leases)
      isLate.set(`${round} ${index}`, ((await market.lease(taskId, index))?.paidUntil ?? 0) < dueAt);
  }
  clearInterval(listening);
  return { late: [...isLate.values()].filter(Boolean).length, of: isLate.size };
}
