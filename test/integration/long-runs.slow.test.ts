/** Runs that outlive their providers, through the command. The market has a network namespace, in which a bucket can have a public address. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, statSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { NO_COPY } from "@dekuper/protocol";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { checkpointBucket } from "../../packages/client/src/node/bucket/checkpoints.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { drain, killDaemon, restartDaemon } from "../kit/faults.ts";
import type { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { sharingFault } from "../kit/shared-fault.ts";
import { sized } from "../kit/sizes.ts";
import { until } from "../kit/until.ts";
import { installMinio } from "../provider/programs.ts";
import { BUCKET_ADDRESS, enterBucketNetwork } from "./bucket-network.ts";
import { assertNoStepLost, counter, startCounter, WEIGHTS } from "./counter.ts";
import { startMinio } from "./minio.ts";

await enterBucketNetwork(installMinio);
reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 3 });
const minio = await startMinio(network.state.path("minio"), BUCKET_ADDRESS);
after(async () => {
  await minio.close();
  await network[Symbol.asyncDispose]();
});

const SAVING = { savesAlways: true, before: WEIGHTS };

describe("checkpoints in a bucket", () => {
  const checkpoints = "s3://mine/my runs/";
  const heldHere = (run: FollowedRun) => globSync("**/checkpoints/**/0x*/*/0x*", { cwd: run.user.stateDir });
  const nextUpload = async (run: FollowedRun) => {
    const since = Date.now() / 1000;
    await until(
      "an upload",
      async () => ((await run.status().catch(() => undefined))?.bucket?.checkpoint?.takenAt ?? 0) > since + 3,
    );
  };

  it("have links that write one file each, read, copy and delete nothing, and expire", async () => {
    const bucket = checkpointBucket(checkpoints, minio.env);
    const answer = async (
      { base, query, signatures }: Awaited<ReturnType<typeof bucket.signWrites>>,
      file: string,
      method = "PUT",
      headers = {},
      required: object = { [NO_COPY.name]: NO_COPY.value },
    ) =>
      (
        await fetch(`${base}${file}?${query}&X-Amz-Signature=${signatures[1]}`, {
          method,
          headers: { ...required, ...headers },
          ...(method === "PUT" && { body: "x" }),
        })
      ).status;
    const links = await bucket.signWrites("links", 2, 600);
    assert.equal(await answer(links, "1"), 200);
    assert.deepEqual(
      await Promise.all([
        answer(links, "0"),
        answer(links, "../other"),
        answer(links, "1", "GET"),
        answer(links, "1", "DELETE"),
      ]),
      [403, 403, 403, 403],
    );
    const others = await bucket.signWrites("others", 2, 600);
    const copy = { "x-amz-copy-source": "/mine/my%20runs/links/1" };
    assert.equal(await answer(others, "1", "PUT", copy), 412);
    assert.ok((await answer(others, "1", "PUT", copy, {})) >= 400, "the header against copies is signed");
    assert.equal(await answer(others, "1", "PUT", { "x-amz-meta-snowball-auto-extract": "true" }), 400);
    const brief = await bucket.signWrites("links", 2, 1);
    await until("the expiry", async () => (await answer(brief, "1")) === 403);
  });

  describe("when the provider is lost", { concurrency: true }, () => {
    const [lost, spare] = [network.provider(1), network.provider(0)];
    const only = [lost, spare].map(({ operator }) => operator.address);
    let closed: AsyncDisposable;
    let stopped: FollowedRun;
    before(async () => {
      closed = await drain(spare);
      const run = await startCounter(network, counter("later", { checkpoints, only }, SAVING), minio.env);
      await run.ask("stop");
      await run.command.ended;
      await until("the last upload", async () => (await run.status()).bucket?.grantedAt === 0);
      assert.deepEqual(heldHere(run), []);
      stopped = run;
    });
    after(() => restartDaemon(network, lost));
    const itAfterLoss = sharingFault(async () => {
      await closed[Symbol.asyncDispose]();
      await killDaemon(network, lost);
    });

    itAfterLoss(
      "go on while the consumer is off and over a restart of the daemon, and a replacement takes them from there",
      async (strike) => {
        await using run = await startCounter(
          network,
          counter("kept", { checkpoints, only, inputs: ["code"] }, SAVING),
          minio.env,
        );
        await nextUpload(run);
        await run.switchOff();
        await restartDaemon(network, lost);
        await nextUpload(run);
        run.follow();
        await run.line(/^step 3$/);
        const reached = (await run.status()).attempts?.at(-1)?.steps?.last ?? assert.fail();
        await nextUpload(run);
        await writeFile(run.user.path("code"), "edited since");
        await strike();
        const { text } = await run.line(/^began after [1-9]/);
        assert.ok(Number(text.split(" ")[2]) >= reached, `${text}, but ${reached} was saved`);
        assert.match(run.command.stdout(), /weights: OK/);
        assert.match(run.command.stderr(), /answers neither this machine nor other nodes/);
        assert.deepEqual(heldHere(run), []);
        const metrics = await (await fetch(`${(await run.provider()).statusUrl}/metrics`)).text();
        assert.ok(Number(/"bucket_bytes_in"\} (\d+)/.exec(metrics)?.[1]) > 20e6);
        const { seconds } = await run.goodput();
        assert.ok(seconds.silent > 0 && seconds.steps > 0, JSON.stringify(seconds));
      },
    );

    itAfterLoss("serve `fetch --checkpoint` and `--resume` when the provider is gone", async (strike) => {
      await using run = stopped;
      const last = run.lines.findLast(({ text }) => text.startsWith("step "))?.text.slice(5);
      await strike();
      const { path } = await run.ask<{ path: string }>("fetch", [
        "--checkpoint",
        "--to",
        run.user.path("fetched"),
      ]);
      assert.equal(await readFile(join(path, "n"), "utf8"), `${last}\n`);
      await rm(run.user.path("got"), { recursive: true }); // so the output comes from the bucket too
      run.follow("--resume");
      await run.line(new RegExp(`^began after ${last}$`));
      await assertNoStepLost(run);
    });
  });

  it("come to the consumer's machine if the provider may not reach the bucket", async () => {
    const inner = await startMinio(network.state.path("inner"), "127.0.0.1");
    try {
      await using run = await startCounter(network, counter("inner", { checkpoints }, SAVING), inner.env);
      await run.command.until(/cannot write to the bucket: 127.0.0.1:9000 leads to/);
      const sizes = () =>
        heldHere(run).map(
          (file) => statSync(join(run.user.stateDir, file), { throwIfNoEntry: false })?.size ?? 0,
        );
      await until("a copy", () => sizes().reduce((sum, size) => sum + size, 0) > 20e6);
    } finally {
      await inner.close();
    }
  });
});

describe("a follower", { concurrency: true }, () => {
  /** Each run has a provider of its own, and the dearest one as its possible replacement. */
  const at = (index: number) => ({ only: [index, 2].map((one) => network.provider(one).operator.address) });

  it("stops nothing when its line is broken: first to the nodes, then to the chain too", async () => {
    // The follower gets a group of its own, by which this namespace's firewall knows its packets. Its threads cannot set one.
    const NODE_OPTIONS = "--import=data:text/javascript,try{process.setgid(4242)}catch{}";
    await using run = await startCounter(network, counter("offline", at(0)), { NODE_OPTIONS });
    await until("a witness", async () => (await run.status()).witnesses);
    const nft = (input: string) => execFileSync("nft", [input]);
    const step = async () => (await run.status()).attempts?.[0]?.steps?.last ?? 0;
    const { port } = new URL(network.record.network.rpcUrls[0] ?? "");
    nft("add table inet line; add chain inet line out { type filter hook output priority 0; }");
    try {
      for (const [packets, seconds] of [
        [`th dport != ${port}`, sized(30, 40)],
        ["", sized(15, 130)],
      ] as const) {
        nft(`add rule inet line out meta skgid 4242 ${packets} drop`);
        await sleep(seconds * 1000);
        const last = await step();
        await until("another step", async () => (await step()) > last);
      }
      await run.command.until(/The node does not answer/);
    } finally {
      nft("delete table inet line");
    }
    await run.command.until(/The node answers again/);
    assert.equal((await run.record()).orders.length, 1);
    await assertNoStepLost(run);
  });

  it("stops nothing when it has slept, or while a daemon restarts on purpose", async () => {
    await using run = await startCounter(network, counter("patient", at(1)));
    const provider = await run.provider();
    const [witness = "0x"] = await until("a witness", async () => (await run.status()).witnesses);
    const { links } = run.consumer.session;
    const node = provider.operator.address;
    assert.deepEqual(await links.ask(witness, "probe", { node }), { isGone: false });
    run.command.child.kill("SIGSTOP");
    await until(
      "a silence in which a provider could be lost",
      async () => ((await run.status()).attempts?.[0]?.steps?.last ?? 0) > sized(50, 80),
    );
    run.command.child.kill("SIGCONT");
    await run.line(sized(/^step 60$/, /^step 90$/));
    await killDaemon(network, provider, "SIGTERM");
    await run.command.until(/The node does not answer/);
    assert.deepEqual(await links.ask(witness, "probe", { node }), { isGone: false });
    await startDaemon(network.state, provider);
    await run.command.until(/The node answers again/);
    assert.equal((await run.record()).orders.length, 1);
    await assertNoStepLost(run);
  });
});
