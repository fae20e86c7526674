import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { it } from "node:test";
import { aStore } from "../stores.ts";
import { ApiProxy } from "./api-proxy.ts";
import { folderOf, inPod, openDriver, runToEnd, sh, soon, start } from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

const sha256 = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");
const digests = (of: ReadonlyMap<string, Uint8Array>) =>
  Object.fromEntries([...of].map(([path, bytes]) => [path, sha256(bytes)]).sort());

const driver = await openDriver();

describeBeside("inputs and outputs", { concurrency: 1 }, () => {
  const inputs = new Map<string, Uint8Array>([
    ["data/train/part 1.bin", randomBytes(32 * 2 ** 20)],
    ["data/train/part-2.bin", randomBytes(4097)],
    ["empty", new Uint8Array()],
    ["übung/ein-sehr-langer-name".padEnd(190, "x"), randomBytes(512)],
    [".hidden/$(touch x)", Buffer.from("not expanded\n")],
  ]);
  const next = sharedPods(driver, { files: inputs, resources: { storageMiB: 256, memoryMiB: 128 } });
  /** The next attempt, whose script finds nothing in /output. */
  const afresh = (script: string) =>
    next({
      command: sh(`chmod u+rwx /output/closed 2>/dev/null; rm -rf /output/* /output/.[!.]*; ${script}`),
    });

  it("arrive byte for byte, 32 MiB of them", async () => {
    const lease = await afresh("cp -r /input/. /output/");
    assert.equal((await runToEnd(driver, lease)).end?.exitCode, 0);
    assert.deepEqual(digests((await folderOf(driver, lease)).files), digests(inputs));
  });

  it("can be read although the command made entries that could harm the reader", async () => {
    const script = `cd /output
      echo good >good; echo dash >-rf; mkdir -p a/b; echo deep >a/b/c
      ln -s /etc/passwd link; ln -s .. up; ln -s good inside; ln good hard; mkfifo pipe; mkdir empty
      echo newline >'new
line'; echo byte >"$(printf 'latin\\377')"; echo suid >suid; chmod 4755 suid
      echo hidden >closed-file; chmod 000 closed-file
      mkdir closed; echo inside >closed/inside; chmod 000 closed`;
    const lease = await afresh(script);
    await runToEnd(driver, lease);
    const { files, index } = await folderOf(driver, lease);
    const wanted = {
      "-rf": "dash",
      "a/b/c": "deep",
      "closed-file": "hidden",
      "closed/inside": "inside",
      good: "good",
      hard: "good",
      suid: "suid",
    };
    assert.deepEqual(
      Object.fromEntries([...files].map(([path, bytes]) => [path, bytes.toString().trim()])),
      wanted,
    );
    assert.ok(index.files.every(({ mode }) => mode <= 0o777));
    assert.deepEqual(
      index.links.map(({ path, target }) => ({ path, target })),
      [{ path: "inside", target: "good" }],
    );
    assert.deepEqual(
      index.folders.map(({ path, mode }) => ({ path, mode })),
      [
        { path: "closed", mode: 0o700 },
        { path: "empty", mode: 0o755 },
      ],
    );
    const reasons = new Map(index.skipped.map(({ path, reason }) => [path, reason]));
    assert.deepEqual([reasons.get("link"), reasons.get("up")], ["link-outside", "link-outside"]);
    assert.deepEqual([reasons.get("pipe"), reasons.get("new\nline")], ["special", "name"]);
    assert.equal(index.skipped.length, 5);
  });

  it("do not arrive shorter or changed when the exec breaks, and do not need it where TCP reaches the pod", async (t) => {
    const proxy = await ApiProxy.open();
    const lease = await afresh("head -c 3000000 /dev/urandom >/output/noise");
    await runToEnd(driver, lease);
    const breakExecs = ({ path }: { readonly path: string }) =>
      path.endsWith("/exec") ? { downAfter: 2_000_000 } : "pass";
    proxy.decide = breakExecs;
    const cut = await openDriver({ node: driver.node, kubeconfig: proxy.kubeconfig, isDirect: false });
    await assert.rejects(folderOf(cut, lease), { code: "OUTPUT_UNREADABLE" });
    proxy.decide = () => "pass"; // before it connects again
    assert.equal((await folderOf(cut, lease)).files.get("noise")?.length, 3_000_000);
    await cut.stop();
    proxy.decide = breakExecs;
    const direct = await openDriver({ node: driver.node, kubeconfig: proxy.kubeconfig });
    const parts = (await aStore(t)).forPods({ arriving: "new", trees: "tree/", onMoved: () => undefined });
    assert.equal(
      (await folderOf(direct, { ...lease, parts: parts as never })).files.get("noise")?.length,
      3_000_000,
    );
    await direct.stop();
  });

  it("leave out only files that do not fit", async () => {
    const lease = await afresh("cd /output; echo small >a; head -c 2000000 /dev/zero >b");
    await runToEnd(driver, lease);
    const { files, index } = await folderOf(driver, lease, "output", { maxBytes: 1_000_000 });
    assert.deepEqual([...files.keys()], ["a"]);
    assert.deepEqual(index.skipped, [{ path: "b", reason: "too-large" }]);
  });

  it("can be read again and again while the command runs, and only what is new travels", async (t) => {
    const script = `cd "$CHECKPOINT_DIR"; head -c 5000000 /dev/urandom >model; touch /tmp/.dekuper-done
      while [ ! -e /tmp/.dekuper-go ]; do sleep 0.1; done; mkdir -p step/1; printf weights >step/1/model; touch /tmp/.dekuper-more; sleep 600`;
    const lease = await afresh(script);
    await start(driver, lease);
    await inPod(driver, lease, "while [ ! -e /tmp/.dekuper-done ]; do sleep 0.1; done");
    const request = { folder: "output", maxBytes: 2 ** 20 } as const;
    assert.equal(await driver.snapshot(lease, 0, request, lease.parts, soon()), undefined);
    const first = await folderOf(driver, lease, "checkpoint");
    assert.equal(first.files.get("model")?.length, 5_000_000);
    await inPod(driver, lease, ": >/tmp/.dekuper-go; while [ ! -e /tmp/.dekuper-more ]; do sleep 0.1; done");
    const put = t.mock.method(lease.parts, "put");
    const again = { folder: "checkpoint", maxBytes: 2 ** 30, have: first.snapshot.parts } as const;
    await driver.snapshot(lease, 0, again, lease.parts, soon());
    const sizes = put.mock.calls.map(({ arguments: [, bytes] }) => bytes.length);
    assert.ok(sizes.reduce((sum, size) => sum + size, 0) < 10_000, `${sizes} bytes`);
    const second = await folderOf(driver, lease, "checkpoint");
    assert.deepEqual([...second.files.keys()], ["model", "step/1/model"]);
    assert.ok(second.snapshot.size > 5_000_000);
  });
});
