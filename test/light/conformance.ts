/** What the daemon and a task can rely on in every kind of local cluster. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { processesWithArguments } from "@dekuper/kubernetes/processes";
import { LOCAL_MARKET } from "@dekuper/protocol";
import { loadKubeconfig } from "../../oracle/src/cluster/api/kubeconfig.ts";
import { type JobJson, KubernetesApi, type PodJson } from "../../oracle/src/cluster/api/kubernetes-api.ts";
import { namespaceOf } from "../../oracle/src/cluster/objects/names.ts";
import { evictWorker, killWorker } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

export const CONFORMANCE_MARKET = { providers: 1, images: ["busybox", "dekuper"] } as const;

/** The one image that has the same program in all clusters: Node. */
export const WITH_NODE = { resources: { memory: "256Mi" }, more: { image: "dekuper" } };

const MEET = `const net = require("node:net"), { NODE_RANK, MASTER_ADDR, MASTER_PORT } = process.env;
const call = () => net.connect(+MASTER_PORT, MASTER_ADDR).on("error", () => setTimeout(call, 100)).end("hello from " + NODE_RANK).resume();
if (NODE_RANK !== "0") call();
else net.createServer(function (peer) { peer.pipe(process.stdout); this.close(); }).listen(+MASTER_PORT, MASTER_ADDR);`;

const ASK_CHAIN = `const body = '{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}';
for (const url of process.argv.slice(2))
  console.log(await fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body }).then((it) => it.text(), () => "refused"));`;

export async function testConformance(market: TestMarket) {
  const api = new KubernetesApi(loadKubeconfig(market.provider(0).kubeconfig), 120_000);
  const { signal } = new AbortController();
  const podsIn = (namespace: string) => api.list<PodJson>(`/api/v1/namespaces/${namespace}/pods`, {}, signal);
  const isGone = (path: string) =>
    api.get(path, signal).then(
      () => false,
      ({ status }) => status === 404,
    );

  await describe("a local cluster", { concurrency: 3 }, () => {
    it("creates, selects, patches and deletes objects, and refuses stale writes", async () => {
      const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "conformance" } };
      const leases = "/apis/coordination.k8s.io/v1/namespaces/conformance/leases";
      const lease = (name: string, labels = {}) => ({
        apiVersion: "coordination.k8s.io/v1",
        kind: "Lease",
        metadata: { name, namespace: "conformance", labels },
        spec: { holderIdentity: "first" },
      });
      const selected = async (query: Record<string, string>) =>
        (await api.list<PodJson>(leases, query, signal)).map(({ metadata }) => metadata?.name).join();
      await api.create(namespace, signal);
      await assert.rejects(api.create(namespace, signal), { status: 409, reason: "AlreadyExists" });
      const created = await api.create(lease("a", { colour: "red" }), signal);
      await api.apply(lease("b", { colour: "blue" }), signal);
      await api.create(lease("c"), signal);
      await api.create(lease("dry"), signal, true);
      assert.equal(await selected({ labelSelector: "colour" }), "a,b");
      assert.equal(await selected({ labelSelector: "colour!=red" }), "b,c");
      assert.equal(await selected({ labelSelector: "colour=red", fieldSelector: "metadata.name!=b" }), "a");

      await api.replace({ ...created, spec: { holderIdentity: "second" } }, signal);
      await assert.rejects(api.replace(created, signal), { status: 409, reason: "Conflict" });
      await api.merge(`${leases}/a`, { metadata: { labels: { colour: null } } }, signal);
      assert.equal(await selected({ labelSelector: "colour" }), "b");
      await assert.rejects(api.delete(`${leases}/a`, "another-uid", signal), { status: 409 });
      await api.delete("/api/v1/namespaces/conformance", undefined, signal);
      await until("the namespace's objects are gone", () => isGone(`${leases}/a`));
    });

    it("gives a task its files, setup and GPUs, returns its output and exit code, and removes its pods", async () => {
      const run = await market.start({
        script: "cat /input/data /tmp/setup > /output/both; nvidia-smi -L; echo beside > note; exit 3",
        inputs: { data: "input\n" },
        resources: { gpu: 2 },
        more: { setup: "echo setup > /tmp/setup" },
      });
      const { output, log, statement } = await market.result(run);
      assert.deepEqual(Object.fromEntries(output), { both: "input\nsetup\n", note: "beside\n" }, log);
      assert.equal(log.match(/^GPU \d: NVIDIA H100/gm)?.length, 2, log);
      assert.equal(statement.exitCode, 3);
      await until("the lease is gone", () =>
        isGone(`/api/v1/namespaces/${namespaceOf({ ...run, index: 0 })}`),
      );
    });

    it("lets workers meet at the master's address and port", async () => {
      const more = { ...WITH_NODE.more, workers: 2 };
      const run = await market.start({
        ...WITH_NODE,
        more,
        script: "node meet.cjs",
        inputs: { "meet.cjs": MEET },
      });
      assert.match((await market.result(run)).log, /hello from 1/);
    });

    it("replaces a lost worker with a clean pod, and starts all workers again", async () => {
      const script = `echo "attempt $ATTEMPT"; [ "$ATTEMPT" != 1 ] || { touch /tmp/.dekuper-used; echo waits; ${HOLD}; }
        if [ -e /tmp/.dekuper-used ]; then echo same; else echo new; fi > /output/pod`;
      const run = await market.start({ script, more: { workers: 2 } });
      await market.untilLogged(run, "waits");
      await market.exec(run, ["true"], 1); // returns once that worker has started too
      await killWorker(market, run, 1);
      const { output, log } = await market.result(run);
      assert.deepEqual(Object.fromEntries(output), { pod: "same\n", "worker-1/pod": "new\n" }, log);
    });

    it("ends the pods of a Job at its deadline", async () => {
      const run = await market.start({ script: `echo waits; ${HOLD}` });
      await market.untilLogged(run, "waits");
      const namespace = namespaceOf({ ...run, index: 0 });
      const job = `/apis/batch/v1/namespaces/${namespace}/jobs/worker`;
      const patched = (await api.merge(job, { spec: { activeDeadlineSeconds: 1 } }, signal)) as JobJson;
      assert.equal(patched.spec?.completions, 1);
      await until("the pods are gone", async () => (await podsIn(namespace)).length === 0);
    });

    it("connects a task through its gateway to the hosts that it lists, and to no others", async () => {
      const chain = market.record.network.rpcUrls[0]?.replace("127.0.0.1", LOCAL_MARKET.host);
      const run = await market.start({
        ...WITH_NODE,
        more: { ...WITH_NODE.more, network: [LOCAL_MARKET.host] },
        script: `node ask.mjs ${chain} http://unlisted.invalid`,
        inputs: { "ask.mjs": ASK_CHAIN },
      });
      const { log } = await market.result(run);
      assert.match(log, /"result":"0x7a69"/);
      assert.match(log, /unlisted\.invalid is not in the task's network/);
    });
  });

  await it("restarts all workers from what they saved on SIGTERM, after one pod's eviction", async () => {
    const script = `files="/checkpoint/rank-$NODE_RANK /output/state work /data/state"
      [ "$ATTEMPT" = 1 ] || { cat /checkpoint/rank-* /output/state work /data/state > /output/found; exit 0; }
      trap 'sleep 1; echo last | tee $files; exit 0' TERM
      echo first | tee $files; echo rank $NODE_RANK waits; sleep 600 & wait`;
    const { user, session } = await market.consumer();
    const file = user.task("evicted", script, { workers: 2, volumes: { data: "/data" } });
    const command = user.start("run", file, "--yes", "--wait", "--to", "got");
    for (const rank of [0, 1]) await command.until(new RegExp(`rank ${rank} waits`));
    const [run = assert.fail()] = await session.runs.all();
    await evictWorker(market, run, 0);
    await command.output();
    assert.equal(user.read("got/output/found"), "last\n".repeat(5));
  });

  // Alone, because a daemon takes no order while a pod waits for room.
  await it("lets a deleted pod use its grace period, and holds its replacement until the GPUs are free", async () => {
    const seconds = 900 + Math.random();
    const script = `[ "$ATTEMPT" = 1 ] || exit 0; trap '' TERM; echo waits; /bin/sleep ${seconds}`;
    const run = await market.start({ script, resources: { gpu: 5 }, more: { grace: "2m" } });
    await market.untilLogged(run, "waits");
    const namespace = namespaceOf({ ...run, index: 0 });
    const [first] = await podsIn(namespace);
    const path = `/api/v1/namespaces/${namespace}/pods/${first?.metadata?.name}`;
    await api.delete(path, undefined, signal, 600);
    const { message } = await until("a pod that waits", async () =>
      (await podsIn(namespace))
        .flatMap(({ status }) => status?.conditions ?? [])
        .find(({ reason }) => reason === "Unschedulable"),
    );
    assert.match(message ?? "", /Insufficient nvidia\.com\/gpu/);
    const { metadata, status } = await api.get<PodJson>(path, signal);
    assert.deepEqual([metadata?.deletionGracePeriodSeconds, status?.phase], [600, "Running"]);
    // A terminating container starts no shell, so the test ends the task's process from outside.
    const [sleeper = assert.fail("SIGTERM ended the task")] = processesWithArguments([
      "/bin/sleep",
      `${seconds}`,
    ]);
    process.kill(sleeper, "SIGKILL");
    assert.equal((await market.result(run)).statement.exitCode, 0);
  });
}
