import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { it } from "node:test";
import type { V1Pod } from "@kubernetes/client-node";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { until as eventually } from "../until.ts";
import { api, processesOf, see } from "./embedded-cluster.ts";
import {
  aLease,
  dismiss,
  folderOf,
  inPod,
  kindsOf,
  logOf,
  type look,
  openDriver,
  prepare,
  runToEnd,
  sh,
  soon,
  start,
  unschedulable,
  until,
  untilLogged,
  untilStage,
} from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

/** The words of a process, each with a zero behind it. Empty if it has ended. */
const commandOf = (pid: number) => readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "");

/** No other group may use this node: a test counts all requests of its driver. */
const driver = await openDriver();

describeBeside("workers of one lease", { concurrency: 1 }, () => {
  const next = sharedPods(driver, { workers: 2, files: new Map([["a", Buffer.from("data\n")]]) });

  it("get one pod each, however often it is asked for, and nothing runs in it yet", async () => {
    const lease = await next();
    const { workers } = await prepare(driver, lease);
    for (let again = 0; again < 3; again += 1) await driver.prepare(lease, soon());
    await using restarted = await openDriver({ node: driver.node });
    await restarted.prepare(lease, soon());
    const seen = await untilStage(restarted, lease, "ready");
    assert.deepEqual([seen.workers, seen.attempt], [workers, 0]);
    assert.deepEqual(await kindsOf(lease), ["Job", "NetworkPolicy", "ServiceAccount"]);
    assert.equal(await logOf(driver, lease), "");
  });

  it("reach each other by name, and find their files", async () => {
    // Programs in the background live on when their worker's command has ended.
    const script = `httpd -p 29500 -h /input
      for peer in $(echo "$NODE_IPS" | tr , ' '); do
        until wget -qO- "http://$peer:29500/a" 2>/dev/null; do sleep 0.2; done
      done`;
    const lease = await next({ command: sh(script) });
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 0);
    const notice =
      "dekuper: The command has ended, and the run does not wait for what is still running: httpd";
    for (const rank of [0, 1]) assert.equal(await logOf(driver, lease, rank), `data\ndata\n${notice}\n`);
  });

  it("cost no request to the API server for their states, logs and snapshots", async () => {
    const lease = await next({ command: sh("echo up; sleep 600") });
    await start(driver, lease);
    let requests: string[] = [];
    await using own = await openDriver({ node: driver.node, onRequest: (verb) => requests.push(verb) });
    await untilStage(own, lease, "running");
    // The lease runs as soon as one agent says so. The exec to the other may still be opening.
    for (const rank of [0, 1]) await untilLogged(own, lease, "up", rank);
    await own.observe(soon(), true);
    requests = [];
    await driver.stopMain(lease, soon());
    const cached = async () =>
      (await own.observe(soon(), true)).find(({ taskId }) => taskId === lease.taskId);
    await eventually(async () => (await cached())?.stage === "ended");
    for (const rank of [0, 1]) {
      await logOf(own, lease, rank);
      await own.snapshot(lease, rank, { folder: "output", maxBytes: 2 ** 20 }, lease.parts, soon());
    }
    assert.deepEqual(requests, []);
  });

  it("end when one of them fails, with its exit code", async () => {
    const script = `trap 'echo told; exit 3' TERM; echo up; until [ -e /tmp/.dekuper-go ]; do sleep 0.1; done; exit 7`;
    const lease = await next({ command: sh(script) });
    await start(driver, lease);
    await untilLogged(driver, lease, "up");
    await inPod(driver, lease, ": >/tmp/.dekuper-go", 1);
    const { end } = await untilStage(driver, lease, "ended");
    assert.deepEqual([end?.exitCode, end?.rank], [7, 1]);
    assert.match(await logOf(driver, lease, 0), /^told$/m);
  });

  it("get a new pod for a lost one, and start again from the checkpoint in those that live", async () => {
    const script = `cd "$CHECKPOINT_DIR"; echo "attempt $ATTEMPT finds $(cat step 2>/dev/null)"
      [ -e step ] && exit; echo 5 >step; echo saved; sleep 600`;
    const lease = await next({ command: sh(script) });
    const before = await start(driver, lease);
    await untilStage(driver, lease, "running");
    await untilLogged(driver, lease, "saved");
    const { snapshot } = await folderOf(driver, lease, "checkpoint");
    const [kept, lost] = before.workers;
    await api.delete(`/api/v1/namespaces/${namespaceOf(lease)}/pods/${lost?.podName}`, undefined, soon(), 0);
    await until(driver, lease, "a worker is missing", (seen) => seen?.stage !== "running");
    const ready = await untilStage(driver, lease, "ready");
    const { attempt } = lease.run;
    assert.equal(ready.attempt, attempt);
    assert.equal(ready.workers[0]?.podUid, kept?.podUid);
    assert.notEqual(ready.workers[1]?.podUid, lost?.podUid);
    const again = { ...lease, run: { ...lease.run, attempt: attempt + 1, checkpoint: [snapshot.root] } };
    assert.equal((await runToEnd(driver, again)).end?.exitCode, 0);
    const resumed = `attempt ${attempt + 1} finds 5\n`;
    assert.equal(await logOf(driver, lease, 0), `attempt ${attempt} finds \nsaved\n${resumed}`);
    assert.equal(await logOf(driver, { ...lease, logFrom: [] }, 1), resumed);
  });

  it("get a new pod for one whose processes hang, but not at once", async () => {
    const lease = await next();
    await start(driver, lease);
    const { workers } = await untilStage(driver, lease, "running");
    const begun = Date.now();
    for (const pid of await processesOf(workers[1]?.podUid)) process.kill(pid, "SIGSTOP");
    const isReplaced = (seen: Awaited<ReturnType<typeof look>>) =>
      seen?.stage === "ready" && seen.workers[1]?.podUid !== workers[1]?.podUid;
    const seen = await until(driver, lease, "it has a new pod", isReplaced);
    const seconds = (Date.now() - begun) / 1000;
    assert.ok(seconds > 7, `after ${seconds} s`); // its last sign of life came up to 2 s before
    assert.equal(seen.workers[0]?.podUid, workers[0]?.podUid);
  });
});

describeBeside("a worker whose container was killed as a whole", {}, () => {
  it("gets a new pod for the next attempt, and its output can be read before", async () => {
    await using driver = await openDriver();
    const script = `[ "$ATTEMPT" = 2 ] && exit; echo kept >/output/kept; echo up; sleep 600`;
    await using lease = await aLease({ command: sh(script) });
    await start(driver, lease);
    await untilLogged(driver, lease, "up");
    const { workers } = await untilStage(driver, lease, "running");
    for (const pid of await processesOf(workers[0]?.podUid))
      if ((await commandOf(pid)).startsWith("/dekuper/bin/agent\0run")) process.kill(pid, "SIGKILL");
    const { end } = await untilStage(driver, lease, "ended");
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, false]);
    assert.equal((await folderOf(driver, lease)).files.get("kept")?.toString(), "kept\n");
    const next = { ...lease.run, attempt: 2 };
    await assert.rejects(driver.run(lease, next, lease.parts, soon()), { code: "CLUSTER_UNREACHABLE" });
    const ready = await untilStage(driver, lease, "ready");
    assert.notEqual(ready.workers[0]?.podUid, workers[0]?.podUid);
    await driver.run(lease, next, lease.parts, soon());
    assert.equal((await untilStage(driver, lease, "ended")).end?.exitCode, 0);
  });
});

describeBeside("a lease whose workers do not all find room", {}, () => {
  it("starts no command while another lease holds its GPU, and starts all once there is room", async () => {
    await using own = await openDriver();
    const other = await aLease({ resources: { gpus: 1, gpuModel: "T4 or 24GB+" } });
    const { namespace, workers } = await prepare(own, other);
    const pod = await see<V1Pod>(`/api/v1/namespaces/${namespace}/pods/${workers[0]?.podName}`);
    const main = pod.spec?.containers.find(({ name }) => name === "main");
    assert.equal(main?.resources?.limits?.["nvidia.com/gpu"], "1");
    await using lease = await aLease({ workers: 2, resources: { gpus: 1 }, command: sh("echo begun") });
    await own.prepare(lease, soon());
    const isHalf = (seen: Awaited<ReturnType<typeof look>>) =>
      seen?.workers.some(({ state }) => state === "waiting") === true && seen.reason === "Unschedulable";
    const half = await until(own, lease, "one of two waits", isHalf);
    assert.equal(half.stage, "pending");
    await assert.rejects(own.run(lease, lease.run, lease.parts, soon()), { code: "CLUSTER_UNREACHABLE" });
    await dismiss(other);
    await untilStage(own, lease, "ready");
    await own.run(lease, lease.run, lease.parts, soon());
    await untilStage(own, lease, "ended");
    assert.equal(await logOf(own, lease, 1), "begun\n");
  });
});

describeBeside("the driver's cache", { concurrency: 1 }, () => {
  it("follows a lease from its creation to the loss of its Job, without a list of the cluster", async () => {
    await using own = await openDriver();
    const lease = await aLease({ resources: unschedulable, workers: 3 });
    const cached = async () => (await own.observe(soon(), true))[0];
    assert.equal(await cached(), undefined);
    await own.prepare(lease, soon());
    assert.equal((await cached())?.stage, "pending");
    await eventually(async () => (await cached())?.workers.every(({ podUid }) => podUid) === true);
    await dismiss(lease);
    await eventually(async () => ((await cached())?.stage ?? "gone") === "gone");
  });
});
