/** Paid tasks on NVIDIA's own device plugin, runtime, CDI files and nvidia-smi, behind kube-router. Only the driver's libraries are ours. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { coreOf } from "../../devnet/market/src/core-api.ts";
import { reloadingKubeconfig } from "../../oracle/src/cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../oracle/src/cluster/api/kubernetes-api.ts";
import { testCluster } from "../../oracle/src/monitoring/doctor/doctor.ts";
import type { NodeStatus } from "../../oracle/src/monitoring/status.ts";
import { RTX_4090, T400, uuidOf } from "../gpu/driver/cards.ts";
import { NVIDIA_RUNTIME, useStandInDriver } from "../gpu/driver/stand-in.ts";
import { restartDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { sized } from "../kit/sizes.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { ensureStack, Stack } from "./stack.ts";

await useStandInDriver({ hasToolkit: true });
await ensureStack();

it("a provider with NVIDIA's software and kube-router", async (t) => {
  const started = Promise.withResolvers<Stack>();
  await using market = await TestMarket.open({
    providers: 1,
    images: ["busybox", "torch"],
    nvidiaRuntime: NVIDIA_RUNTIME,
    adaptCluster: async (cluster) => {
      if (cluster.isSimulated) return cluster;
      const stack = new Stack(cluster.clusterDir ?? "");
      t.after(() => stack[Symbol.asyncDispose]());
      await Promise.all([stack.startKubeRouter(), stack.startDevicePlugin(2)]);
      started.resolve(stack);
      return cluster;
    },
  });
  const stack = await started.promise;
  const provider = market.record.providers.find(({ isSimulated }) => !isSimulated) ?? assert.fail();
  const { kubeconfig, statusUrl } = provider;
  const at = [provider];
  const onGpus = (gpu: number, script = "nvidia-smi -L") =>
    market.start({ script, at, resources: { gpu, memory: "256Mi" } });
  const cardsIn = ({ log }: { log: string }) =>
    [...log.matchAll(/UUID: (GPU-[\w-]+)/g)].map(([, uuid]) => uuid);
  const untilWarned = (words: RegExp) =>
    until(`the warning ${words}`, async () => {
      const { gpuWarnings } = (await (await fetch(`${statusUrl}/status`)).json()) as NodeStatus;
      return words.test(JSON.stringify(gpuWarnings));
    });
  const isDeclined = async (order: () => Promise<unknown>, cause: RegExp) => {
    const runs = async () => (await market.user.json<unknown[]>("list")).length;
    const before = await runs();
    await assert.rejects(order, (error: Error) => cause.test(error.message + JSON.stringify(error)));
    assert.equal(await runs(), before, "nothing was ordered");
  };

  await t.test("gives each task exactly its own card, and a task without GPUs none", async () => {
    const first = await onGpus(1, `nvidia-smi -L; ${HOLD}`);
    await market.untilLogged(first, "UUID");
    const second = await market.result(await onGpus(1));
    const plain = await market.result(await market.start({ script: "ls /dev", at }));
    await market.release(first);
    assert.deepEqual([await market.result(first), second].map(cardsIn).sort(), [[uuidOf(0)], [uuidOf(1)]]);
    assert.match(plain.log, /null/);
    assert.doesNotMatch(plain.log, /nvidia/);
  });

  await t.test("passes its self-test again, although new pods start open", async () => {
    for (let round = 0; round < sized(1, 8); round++) {
      const result = await testCluster({ kubeconfig, agentImage: market.record.network.images.agent ?? "" });
      assert.equal((result ?? assert.fail()).failure, undefined);
    }
  });

  await t.test(
    "starts a task only when a late policy has come, and its workers then reach only each other",
    async () => {
      const { items } = await coreOf(kubeconfig).listPodForAllNamespaces();
      const canaries = items.filter(({ metadata }) => metadata?.name?.startsWith("canary-"));
      assert.ok(canaries.length > 0);
      const script = [
        ...canaries.map(({ status }) => `nc -w 2 ${status?.podIP} 18080 </dev/null && exit 9`),
        "until wget -qO- http://worker-1:29399/alive; do sleep 0.2; done",
      ].join("\n");
      using delay = stack.delayPolicies();
      const task = market.user.task("late", script, { workers: 2 });
      const run = market.user.startOnTerminal("run", task, "--yes", "--only", provider.name);
      await run.until(/waiting for its network policy/);
      delay[Symbol.dispose]();
      await run.output();
    },
  );

  await t.test("serves cards through CDI alone, without a RuntimeClass", async () => {
    await stack.startDevicePlugin(2, { flags: { plugin: { deviceListStrategy: "cdi-cri" } } });
    const api = new KubernetesApi(reloadingKubeconfig(kubeconfig));
    await api.delete("/apis/node.k8s.io/v1/runtimeclasses/nvidia", undefined, t.signal);
    await restartDaemon(market, provider);
    assert.equal(cardsIn(await market.result(await onGpus(1))).length, 1);
  });

  await t.test(
    "declines before billing if a worker gets a display card, and then takes the machine off the market",
    async () => {
      await useStandInDriver({ hasToolkit: true, cards: [RTX_4090, T400] });
      await isDeclined(
        () => onGpus(2),
        /it has 1x RTX-4090 24GB and 1x T400 2GB, but the offer was for RTX-4090/,
      );
      await restartDaemon(market, provider);
      await untilWarned(/is not for sale: it has 1x RTX-4090 24GB and 1x T400 2GB/);
      await until("the offer to change", async () => !/4090/.test(await market.user.run("gpus")));
    },
  );

  await t.test("does not sell one card twice, even if the labels count two", async () => {
    await useStandInDriver({ hasToolkit: true, cards: [RTX_4090] });
    await stack.startDevicePlugin(2, {
      flags: { plugin: { deviceListStrategy: "cdi-cri" } },
      sharing: { timeSlicing: { resources: [{ name: "nvidia.com/gpu", replicas: 2 }] } },
    });
    await untilWarned(/gives only 1 to a pod that asks for 2 GPUs/);
  });
});
