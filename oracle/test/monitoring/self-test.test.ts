import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { it } from "node:test";
import { zeroAddress } from "viem";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { createKubernetesDriver } from "../../src/cluster/kubernetes-driver.ts";
import type { ClusterTestResult } from "../../src/monitoring/doctor/doctor.ts";
import type { GpuFindings } from "../../src/monitoring/doctor/gpu-probe.ts";
import { failed, passed } from "../../src/monitoring/doctor/report.ts";
import { SelfTest } from "../../src/monitoring/self-test.ts";
import { Health } from "../../src/offers/availability/health.ts";

const fine: ClusterTestResult = { failure: undefined, withoutUserNamespaces: undefined };
const withoutGpus = {
  testGpus: async () => assert.fail("There is no GPU."),
  gpuVerdicts: new Map(),
  settings: () => ({ rates: { gpuHour: 0n, vCpuHour: 1n } }),
};
const finding = failed("other pods", "A task reaches another", "Install a network plugin.");

/** Runs tests with these results. Returns for each the seconds since the last one, and the state that it found. */
async function follow(
  results: readonly (ClusterTestResult | undefined)[],
  doubts = false,
  gpus: GpuFindings[] = [],
) {
  const [stop, seen, left] = [new AbortController(), [] as unknown[], [...results, undefined]];
  let [now, last, hasUserNamespaces] = [0, 0, true];
  const sleep = async (ms: number) => {
    now += ms;
    if (doubts) selfTest.doubt();
  };
  const gpuSet = { id: "a", host: "a", isSimulated: false };
  const size = { vCpus: 1, memoryMiB: 1, storageMiB: 1, count: 1 };
  const free = gpus.length > 0 ? [{ ...size, gpus: 1, gpuModel: "T4", gpuSet }] : [];
  const health = new Health(Date);
  const selfTest = new SelfTest({
    ...withoutGpus,
    testGpus: async () => gpus.shift(),
    test: async () => {
      seen.push([(now - last) / 1000, health.testProblem, hasUserNamespaces]);
      last = now;
      if (left.length === 1) stop.abort();
      return left.shift();
    },
    driver: {
      capacity: async () => ({ isolation: "user-namespace", machines: [], free }),
      useUserNamespaces: (works) => {
        hasUserNamespaces = works;
      },
    },
    ...{ health, clock: { now: () => now, sleep }, log: { info: () => undefined, warn: () => undefined } },
  });
  await selfTest.run(stop.signal);
  return { seen, health };
}

it("a node sells only after a test has passed, and tries a failed one again soon", async () => {
  const { seen, health } = await follow([undefined, { ...fine, failure: finding }, fine]);
  assert.deepEqual(seen, [
    [0, "untested", true],
    [30, "untested", true],
    [30, "test-failed", true],
    [86_400, undefined, true],
  ]);
  assert.equal(health.hints["test-failed"], "A task reaches another. Install a network plugin.");
});

it("a node gives up user namespaces for its GPUs, and takes them back only after those have passed", async () => {
  const works = { state: "passed", check: passed("GPU pod", "works") } as const;
  const only = { ...works, withoutUserNamespaces: finding };
  assert.deepEqual((await follow([fine], false, [only])).seen[1], [86_400, undefined, false]);
  assert.deepEqual((await follow([fine, fine], false, [only, works])).seen[2], [86_400, undefined, true]);
});

it("a node sells nothing while the GPUs of all its machines fail", async () => {
  const { seen, health } = await follow([fine], false, [{ state: "failed", check: finding }]);
  assert.deepEqual(seen[1], [86_400, "test-failed", true]);
  assert.match(health.hints["test-failed"] ?? "", /Install a network plugin/);
});

it("a node that gives up user namespaces offers container isolation, and tells its owner why", async (t) => {
  const api = createServer((_, response) => response.end('{"metadata": {}, "items": []}'));
  t.after(() => api.close().closeAllConnections());
  await once(api.listen(0, "127.0.0.1"), "listening");
  const server = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  const config = JSON.stringify({
    clusters: [{ name: "a", cluster: { server, "insecure-skip-tls-verify": true } }],
    contexts: [{ name: "a", context: { cluster: "a" } }],
    "current-context": "a",
  });
  const kubeconfig = join(scratchFolder({ config }), "config");
  const driver = createKubernetesDriver({
    kubeconfig,
    node: zeroAddress,
    agentImage: "agent",
    callSeconds: 300,
  });
  assert.equal((await driver.capacity(t.signal)).isolation, "user-namespace");
  const [stop, warnings] = [new AbortController(), [] as unknown[]];
  await new SelfTest({
    ...withoutGpus,
    test: async () => ({ ...fine, withoutUserNamespaces: finding }),
    driver,
    health: new Health(Date),
    clock: { now: () => 0, sleep: async () => stop.abort() },
    log: { info: () => undefined, warn: (...line: unknown[]) => warnings.push(line) },
  }).run(stop.signal);
  assert.equal((await driver.capacity(t.signal)).isolation, "container");
  assert.deepEqual(warnings, [[{ why: finding.detail, hint: finding.hint }, "container-isolation"]]);
});

it("consumers' pods that fail cause a test every five minutes at most", async () =>
  assert.deepEqual((await follow([fine], true)).seen[1], [300, undefined, true]));
