import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { TaskKey } from "@dekuper/protocol";
import { bytesToHex } from "viem";
import { InMemoryChunkStorage } from "../../src/monitoring/doctor/memory-parts.ts";
import { storeTree } from "../trees.ts";
import { ApiProxy } from "./api-proxy.ts";
import { imageOf } from "./embedded-cluster.ts";
import {
  aLease,
  folderOf,
  inPod,
  logOf,
  look,
  openDriver,
  prepare,
  runToEnd,
  sh,
  soon,
  start,
  untilLogged,
  untilStage,
} from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

const driver = await openDriver();

describeBeside("running a command in a prepared pod", { concurrency: 1 }, () => {
  const next = sharedPods(driver);

  it("gives it its words and variables exactly as they were ordered", async () => {
    const odd = `it's "$HOME" \\n $(id) \`id\` *\n$$(A) ü`;
    const script = 'printf "%s|" "$@" "$ODD" "$HOME" "$DEKUPER_TASK_ID" "$NODE_RANK/$NNODES $ATTEMPT"';
    const lease = await next({
      command: [...sh(script), "name", odd, "", "-n"],
      env: { ODD: odd, HOME: "/output", LINENO: "7" },
    });
    await runToEnd(driver, lease);
    assert.equal(
      await logOf(driver, lease),
      `${odd}||-n|${odd}|/output|${lease.taskId}|0/1 ${lease.run.attempt}|`,
    );
  });

  it("starts only once, even if it is asked repeatedly or by a restarted daemon", async () => {
    const lease = await next({
      command: sh("echo begun; until [ -e /tmp/.dekuper-asked ]; do sleep 0.1; done"),
    });
    await start(driver, lease);
    await driver.run(lease, lease.run, lease.parts, soon());
    await untilLogged(driver, lease, "begun");
    await using restarted = await openDriver({ node: driver.node });
    const running = await untilStage(restarted, lease, "running");
    assert.equal(running.attempt, lease.run.attempt);
    await restarted.run(lease, lease.run, lease.parts, soon());
    await inPod(driver, lease, ": >/tmp/.dekuper-asked");
    await untilStage(driver, lease, "ended");
    assert.equal(await logOf(driver, lease), "begun\n");
  });

  it("ends with 127 if there is no such command, and says so in the log", async () => {
    const lease = await next({ command: ["/no/such/command"] });
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 127);
    assert.match(await logOf(driver, lease), /no\/such\/command/);
  });

  it("shows the log while the command runs, and ends it with the command", async () => {
    const lease = await next({
      command: sh(
        "echo first; while [ ! -e /tmp/.dekuper-go ]; do sleep 0.2; done; printf 'last, without an end'",
      ),
    });
    await start(driver, lease);
    let text = "";
    const [from = 0] = lease.logFrom;
    const { offset, bytes } = await driver.readLog(lease, { rank: 0, offset: from, follow: true }, soon());
    for await (const part of bytes) {
      text += Buffer.from(part).toString();
      if (text === "first\n") await inPod(driver, lease, ": >/tmp/.dekuper-go");
    }
    assert.deepEqual([offset, text], [from, "first\nlast, without an end"]);
    const rest = await driver.readLog(lease, { rank: 0, offset: from + 6, follow: false }, soon());
    assert.equal(rest.offset, from + 6);
  });

  it("can continue from the checkpoints of several workers, where the lower rank's file wins", async () => {
    const script = `cd "$CHECKPOINT_DIR" && cat step/1/model epoch rng && echo more >>epoch`;
    const lease = await next({ command: sh(script) });
    const first = new Map([
      ["step/1/model", Buffer.from("weights")],
      ["epoch", Buffer.from("7")],
    ]);
    const second = new Map([
      ["epoch", Buffer.from("6")],
      ["rng", Buffer.from("42")],
    ]);
    const checkpoint = [
      (await storeTree(lease.taskKey, first, lease.parts)).root,
      (await storeTree(lease.taskKey, second, lease.parts)).root,
    ];
    await driver.run(lease, { ...lease.run, checkpoint }, lease.parts, soon());
    await untilStage(driver, lease, "ended");
    assert.equal(await logOf(driver, lease), "weights742");
    assert.equal((await folderOf(driver, lease, "checkpoint")).files.get("epoch")?.toString(), "7more\n");
  });
});

describeBeside("the first command of a pod", { concurrency: 2 }, () => {
  it("starts once with all its files, wherever connections break, and not with a part whose bytes do not match its name", async () => {
    const proxy = await ApiProxy.open();
    const size = 3_000_000;
    const files = new Map([["a", Buffer.alloc(size, "a")]]);
    await using lease = await aLease({ command: sh("echo begun; wc -c </input/a; ls -A /input"), files });
    await prepare(driver, lease);
    const wrong = Object.assign(new InMemoryChunkStorage(), { read: async () => Buffer.from("wrong") });
    await assert.rejects(driver.run(lease, lease.run, wrong, soon()), { code: "BLOB_CORRUPT" });
    assert.equal((await look(driver, lease))?.stage, "ready");
    for (const upAfter of [200, 5_000, 1_000_000]) {
      proxy.decide = ({ path }) => (path.endsWith("/exec") ? { upAfter } : "pass");
      const cut = await openDriver({ kubeconfig: proxy.kubeconfig, isDirect: false, node: driver.node });
      await assert.rejects(cut.run(lease, lease.run, lease.parts, soon()), { code: "CLUSTER_UNREACHABLE" });
      await cut.stop();
      assert.equal((await look(driver, lease))?.stage, "ready");
      assert.equal(await logOf(driver, lease), "", `it began after ${upAfter} bytes`);
    }
    await driver.run(lease, lease.run, lease.parts, soon());
    await untilStage(driver, lease, "ended");
    assert.equal(await logOf(driver, lease), `begun\n${size}\na\n`);
  });

  it("has inputs of other keys before the order, needs no data after it, and sends no input back", async () => {
    await using lease = await aLease({
      command: sh("cat model/weights a; cp a model/new; cp a /output/"),
      files: new Map([["a", Buffer.from("early")]]),
    });
    const key = new TaskKey(randomBytes(32), bytesToHex(randomBytes(32)));
    const model = (await storeTree(key, new Map([["model/weights", Buffer.from("fetched ")]]), lease.parts))
      .root;
    const trees = [{ root: model, to: "model", seed: bytesToHex(key.reveal()), salt: key.salt }];
    await prepare(driver, lease);
    await driver.preload(lease, { names: [...lease.parts.parts.keys()], trees }, lease.parts, soon());
    assert.equal(await inPod(driver, lease, "cat /input/model/weights"), "fetched ");
    lease.parts.parts.clear();
    await driver.run(lease, { ...lease.run, trees }, lease.parts, soon());
    await untilStage(driver, lease, "ended");
    assert.equal(await logOf(driver, lease), "fetched early");
    assert.deepEqual([...(await folderOf(driver, lease)).files.keys()].sort(), ["a", "model/new"]);
  });

  it("works in an image that holds static programs and nothing else, as the image's own user", async () => {
    await using lease = await aLease({
      image: imageOf("agent"),
      command: ["/internet", "probe", "text=/proc/self/status"],
    });
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 0);
    assert.match(await logOf(driver, lease), /Uid:\s+1000\b/);
  });

  it("is an ordinary user with a name and a home where there are no user namespaces", async () => {
    await using own = await openDriver({ userNamespaces: false });
    await using lease = await aLease({
      command: sh('echo "$(id -u) $(whoami) $HOME"; touch ~/x /input/y /output/x && echo written'),
      resources: { isolation: "container" },
    });
    await runToEnd(own, lease);
    assert.equal(await logOf(own, lease), "1000 task /tmp/home\nwritten\n");
    assert.deepEqual([...(await folderOf(own, lease)).files.keys()], ["x", "y"]);
  });
});
