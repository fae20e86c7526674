import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { costOf, type DekuperError, LOCAL_MARKET, type RequestOf } from "@dekuper/protocol";
import { TrustSource } from "../../../src/chain/trust-source.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { planQueueWait } from "../../../src/run/managed/in-lab.ts";
import { unmanageableSettingOf } from "../../../src/run/managed/manageable.ts";
import { proposeManaged } from "../../../src/run/managed/proposal.ts";
import { encryptSpecForOrder, type PreparedTask } from "../../../src/task/task.ts";
import { address, aNetwork, aSpec, busybox } from "../../builders.ts";

const [HOUR, DAY, CREDIT] = [3_600, 86_400, 1_000_000n];
const founder = address(9);

/** Proposes a run of eight hours, for a credit an hour, on a lab's workstations with these numbers of vCPUs. */
async function proposed({
  workstations = [16],
  vCpus = 4,
  free = 100n * CREDIT,
  trials = 1,
  maxDuration = Infinity,
  change = {} as Partial<PreparedTask>,
} = {}) {
  const [key, token] = [newSpendingKey(), { symbol: "CRED", decimals: 6 }];
  const nodes = workstations.map((count, at) => ({
    ...{ address: address(at + 1), paid: 1n, isRetired: false },
    offer: {
      ...{ name: `gpu${at + 1}`, addresses: [], region: "", isolation: "user-namespace" },
      machines: [{ gpus: 0, vCpus: count, memoryMiB: 65_536, storageMiB: 2 ** 20, count: 1 }],
      rates: { gpuHour: 0n, vCpuHour: 10_000n },
    },
  }));
  const lab = { url: "https://gpu1:4443", certificate: "", founder, serial: 1 };
  const market = {
    network: aNetwork({ images: { dekuper: busybox }, lab, endorsers: [{ address: founder }] }),
    nodes: async () => nodes,
    node: async (wanted: string) => nodes.find((node) => node.address === wanted),
    token: async () => token,
    coinFor: async () => 1n,
    funds: async () => ({ coin: 10n ** 18n }),
    requireRevision: async () => undefined,
  };
  const ask = async (_node: string, _kind: string, { envelope }: RequestOf<"offer">) => {
    ok(envelope.network?.includes(LOCAL_MARKET.host));
    return envelope.duration > maxDuration
      ? { refused: { reason: "too-long" } }
      : { workers: 1, ratePerHour: 10_000n, hasImage: true };
  };
  const spec = aSpec({ duration: 8 * HOUR, resources: { ...aSpec().resources, gpus: 0, vCpus } });
  const task = { ...(await encryptSpecForOrder(key, spec, HOUR)), ...change } as PreparedTask;
  const endorsed = nodes.map((node) => ({ subject: node.address, endorser: founder, status: "active" }));
  const trust = new TrustSource({ network: market.network, endorsements: async () => endorsed as never });
  const signer = { key, market, links: { ask, isSilent: () => false, trust: () => trust } } as never;
  return proposeManaged(signer, task, {}, async (own) => ({
    ...{ task: own, hires: 1, ways: [], declined: [], token, trials, isWaiting: true },
    offers: nodes
      .filter(({ offer }) => offer.machines.some((machine) => machine.vCpus >= vCpus))
      .map((node) => ({ node: node.address, ratePerHour: CREDIT }) as never),
    account: { free, leases: [] },
    problem: undefined as DekuperError | undefined,
  }));
}

describe("a managed run in a lab", () => {
  it("needs neither a budget nor a named node, and shares the only workstation with its controller", async () => {
    const { controller, task, problem } = await proposed();
    deepEqual([problem, controller?.node, task.choice?.never], [undefined, address(1), undefined]);
    equal(task.budget, costOf(CREDIT, task.order.duration * 1.25));
    deepEqual([controller?.waitSeconds, controller?.warnings], [14 * DAY, []]);
    equal(controller?.atMost, costOf(10_000n, (controller?.seconds ?? 0) + 600));
  });

  it("keeps a budget that it has, and gives the default to each trial of a sweep", async () => {
    equal((await proposed({ change: { budget: 30n * CREDIT } })).controller?.allowance, 30n * CREDIT);
    const { controller, task } = await proposed({ trials: 3 });
    equal(controller?.allowance, 3n * (task.budget ?? 0n));
  });

  it("gives up its margin and most of its wait for a small balance, and then names the founder", async () => {
    const { controller, problem } = await proposed({ free: 9n * CREDIT });
    ok(problem === undefined && controller !== undefined && controller.total <= 9n * CREDIT);
    equal(controller.waitSeconds, 25 * HOUR);
    match((await proposed({ free: 5n * CREDIT })).problem?.hint ?? "", /Ask the lab's founder/);
  });

  it("waits no longer than its workstation lets a task run, or its bucket's URLs last", async () => {
    const { controller } = await proposed({ maxDuration: 3 * DAY });
    ok(controller !== undefined && controller.seconds <= 3 * DAY && controller.waitSeconds > DAY);
    const facts = { seconds: DAY, waitSeconds: HOUR, ratePerHour: 1n, spare: CREDIT };
    equal(planQueueWait({ ...facts, bucket: { seconds: 7 * DAY } }), 6 * DAY - 3 * HOUR);
  });

  it("never waits for the vCPU that its own controller has", async () => {
    match(
      (await proposed({ vCpus: 16 })).problem?.message ?? "",
      /does not fit on gpu1 beside its controller/,
    );
    equal((await proposed({ vCpus: 16, workstations: [16, 8] })).controller?.node, address(2));
    equal((await proposed({ vCpus: 16, workstations: [16, 16] })).problem, undefined);
  });

  it("says that this machine must stay on if the task needs it", async () => {
    const change = { copyTo: "s3://bucket/results" };
    await rejects(proposed({ change }), { code: "USAGE", hint: /leave this machine on/ });
    const tasks = [{}, change, { after: "prepare" }].map(
      (one) => ({ spec: aSpec(), ...one }) as PreparedTask,
    );
    deepEqual(tasks.map(unmanageableSettingOf), [undefined, "output.to", "after"]);
  });
});
