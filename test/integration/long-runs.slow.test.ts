/** Runs that outlive their providers, through the command. The market has a network namespace, in which a bucket can have a public address. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, statSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { moveRun } from "@dekuper/client";
import { checkpointBucket } from "@dekuper/client/node";
import { DekuperError, NO_COPY } from "@dekuper/protocol";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import { BUCKETS, enterOwnNetwork } from "../cases/own-internet.ts";
import { drain, killDaemon, restartDaemon } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { installMinio } from "../provider/programs.ts";
import { startMinio } from "./minio.ts";
import { assertNoStepLost, counter } from "./moves.ts";

await installMinio();
await enterOwnNetwork();
const network = await TestMarket.open({ providers: 3, images: ["busybox"] });
const minio = await startMinio(network.state.path("minio"), BUCKETS);
after(async () => {
  await minio.close();
  await network[Symbol.asyncDispose]();
});

async function started(task: ReturnType<typeof counter>, env = {}) {
  const run = await FollowedRun.start(network, { task, env, files: { code: "as it was sent" } });
  await run.line(/step 3$/);
  return run;
}

/** The options of `moveRun` for a run of the command. */
async function bySdk(run: FollowedRun) {
  const { session } = run.consumer;
  const record = await run.record();
  const task = await run.consumer.load(run.user.path("task.yaml"), {}, { salt: record.spec.salt });
  return { ...session, store: session.runs, run: record, task };
}

/** Links of which some functions are replaced. */
const withOwn = <Links extends object>(links: Links, own: Partial<Links>): Links =>
  new Proxy(links, {
    get: (_, name) => Reflect.get(own, name) ?? Reflect.get(links as object, name)?.bind(links),
  }) as Links;

/** Writes 20 MB into the checkpoint once, and checks them at each later start. */
const WEIGHTS =
  "cd $CHECKPOINT_DIR; if [ -e sum ]; then md5sum -c sum; else head -c 20000000 /dev/urandom > weights; md5sum weights > sum; fi; cd /";
const SAVING = { savesAlways: true, before: WEIGHTS };

describe("a move", { concurrency: 3 }, () => {
  it("passes the state from node to node, with the run's volume, and `logs -f` follows it", async () => {
    const before = `${WEIGHTS}; echo x >> /data/starts; echo starts $(wc -l < /data/starts)`;
    await using run = await started(counter("direct", { volumes: { data: "/data" } }, { before }));
    const logs = run.user.start("logs", "direct", "-f");
    await logs.until(/starts 1/);
    const options = await bySdk(run);
    let bytes = 0;
    const links = withOwn(options.links, {
      put: (...args) => {
        bytes += args[2].size;
        return options.links.put(...args);
      },
    });
    await moveRun({ ...options, links });
    assert.ok(bytes < 100_000, `${bytes} bytes passed this machine`);
    await logs.until(/weights: OK\nstarts 2/);
    await assertNoStepLost(run);
    assert.equal(await logs.ended, 0);
  });

  it("says so if the command did not save within its grace", async () => {
    await using run = await started(
      counter("deaf", { grace: "1s", command: "trap '' TERM; echo step 3; sleep 900" }),
    );
    await run.ask("move");
    await run.command.until(
      /It had saved nothing, so it begins again. The command had not ended within its `grace`/,
    );
  });

  it("is called off if the new provider does not start, and the run goes on where it was", async () => {
    await using run = await started(counter("back"));
    const options = await bySdk(run);
    const [old] = options.run.leases;
    const ask = async (...args: Parameters<typeof options.links.ask>) => {
      if (args[0] !== old?.node && args[1] === "start")
        return options.links.ask(args[0], "stop", args[2] as never);
      return options.links.ask(...args);
    };
    await assert.rejects(
      moveRun({ ...options, links: withOwn(options.links, { ask: ask as never }) }),
      /did not start the run/,
    );
    await run.line(/^began after [1-9]/, 0);
    const { leases, orders } = await run.record();
    assert.deepEqual([leases[0]?.node, orders.length], [old?.node, 2]);
    await assertNoStepLost(run);
    await until(
      "the end of the other lease",
      async () => (await options.market.lease(orders[1] ?? "0x", 0)) === undefined,
    );
  });

  it("ends by itself if its client dies before the order", async () => {
    await using run = await started(counter("orphan"));
    const options = await bySdk(run);
    const ask = async (...args: Parameters<typeof options.links.ask>) => {
      if (args[1] === "quote" || ("seconds" in args[2] && args[2].seconds === 0))
        throw new DekuperError("INTERNAL", "The client is dead.");
      return options.links.ask(...args);
    };
    await assert.rejects(
      moveRun({ ...options, links: withOwn(options.links, { ask: ask as never }) }),
      /dead/,
    );
    assert.deepEqual((await run.status()).pause, { isSaved: true });
    await run.line(/^began after [1-9]/, 0);
    await assertNoStepLost(run);
  });

  it("is finished by the follower if its client dies just before it orders", async () => {
    await using run = await started(counter("heir"));
    const { node, taskId, index } = (await run.record()).leases[0] ?? assert.fail();
    const { links } = run.consumer.session;
    await until(
      "the save",
      async () => (await links.ask(node, "pause", { taskId, index, seconds: 60 })).pause?.isSaved,
    );
    await links.ask(node, "pause", { taskId, index, seconds: 0, isFinal: true });
    await run.line(/^began after [1-9]/, 0);
    assert.notEqual((await run.provider()).operator.address, node);
    await assertNoStepLost(run);
  });

  it("keeps to the run's providers, rate and budget, and then does not touch the command", async () => {
    const [first, second] = network.record.providers.map(({ operator }) => operator.address);
    const task = counter("bound", { only: [first, second] });
    await using run = await started(task);
    const refusalOf = async ({ user }: FollowedRun, ...flags: string[]) => {
      const command = user.start("move", "bound", ...flags);
      assert.notEqual(await command.ended, 0);
      return command.stderr().replace(/\s+/g, " ");
    };
    const refusal = (...flags: string[]) => refusalOf(run, ...flags);
    const asked = run.user.startOnTerminal("move", "bound");
    await asked.until(/costs .* an hour instead of .*Move there\?/s);
    asked.type("n\r");
    assert.notEqual(await asked.ended, 0);
    assert.match(await refusal("--to", "provider3"), /`only` does not name.* hint: The run stays/);
    assert.match(await refusal("--to", (await run.provider()).name), /at that provider already/);
    assert.match(await refusal("--to", "nobody"), /no provider is called "nobody"/);
    for (const [limit, words] of [
      ["rate", /the task allows.* admits dearer providers/],
      ["budget", /the budget is.* admits dearer providers/],
    ] as const) {
      // The order lasts an hour, so both limits just admit the cheaper provider.
      const most = ((Number((await run.record()).leases[0]?.ratePerHour) * 1.05) / 1e6).toFixed(6);
      await using limited = await started({ ...task, [limit]: most });
      assert.match(await refusalOf(limited), words);
      assert.equal((await limited.status()).attempt, 1);
    }
    assert.equal((await run.status()).attempt, 1);
    await assertNoStepLost(run);
    assert.match(await refusal(), /bound has ended.*`dekuper show bound`/);
  });
});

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
    ) =>
      (
        await fetch(`${base}${file}?${query}&X-Amz-Signature=${signatures[1]}`, {
          method,
          headers: { [NO_COPY.name]: NO_COPY.value, ...headers },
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
    assert.equal(await answer(others, "1", "PUT", { "x-amz-copy-source": "/mine/my%20runs/links/1" }), 412);
    assert.equal(await answer(others, "1", "PUT", { "x-amz-meta-snowball-auto-extract": "true" }), 400);
    const brief = await bucket.signWrites("links", 2, 1);
    await until("the expiry", async () => (await answer(brief, "1")) === 403);
  });

  it("go on while the consumer is off and over a restart of the daemon, and a replacement takes them from there", async () => {
    await using run = await started(counter("kept", { checkpoints, inputs: ["code"] }, SAVING), minio.env);
    await nextUpload(run);
    await run.switchOff();
    const lost = await run.provider();
    await restartDaemon(network, lost);
    await nextUpload(run);
    run.follow();
    await run.line(/^step 3$/);
    const reached = (await run.status()).attempts?.at(-1)?.steps?.last ?? assert.fail();
    await nextUpload(run);
    await writeFile(run.user.path("code"), "edited since");
    await killDaemon(network, lost);
    try {
      const { text } = await run.line(/^began after [1-9]/);
      assert.ok(Number(text.split(" ")[2]) >= reached, `${text}, but ${reached} was saved`);
      assert.match(run.command.stdout(), /weights: OK/);
      assert.match(run.command.stderr(), /answers neither this machine nor other nodes/);
      assert.deepEqual(heldHere(run), []);
      const metrics = await (await fetch(`${(await run.provider()).statusUrl}/metrics`)).text();
      assert.ok(Number(/"bucket_bytes_in"\} (\d+)/.exec(metrics)?.[1]) > 20e6);
      const { seconds } = await run.goodput();
      assert.ok(seconds.silent > 0 && seconds.steps > 0, JSON.stringify(seconds));
    } finally {
      await startDaemon(network.state, lost);
    }
  });

  it("serve `fetch --checkpoint` and `--resume` when the provider is gone", async () => {
    await using run = await started(counter("later", { checkpoints }, SAVING), minio.env);
    await run.ask("stop");
    await run.command.ended;
    const last = run.lines.findLast(({ text }) => text.startsWith("step "))?.text.slice(5);
    await until("the last upload", async () => (await run.status()).bucket?.grantedAt === 0);
    assert.deepEqual(heldHere(run), []);
    const gone = await run.provider();
    await killDaemon(network, gone);
    try {
      const { path } = await run.ask<{ path: string }>("fetch", [
        "--checkpoint",
        "--to",
        run.user.path("fetched"),
      ]);
      assert.equal(await readFile(join(path, "n"), "utf8"), `${last}\n`);
      run.follow("--resume");
      await run.line(new RegExp(`^began after ${last}$`));
    } finally {
      await startDaemon(network.state, gone);
    }
  });

  it("come to the consumer's machine if the provider may not reach the bucket", async () => {
    const inner = await startMinio(network.state.path("inner"), "127.0.0.1");
    try {
      await using run = await started(counter("inner", { checkpoints }, SAVING), inner.env);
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

describe("a follower", () => {
  for (const by of ["20m", "now"])
    it(`moves the run unasked when its provider drains by ${by}`, async () => {
      await using run = await started(counter("drained"));
      const old = await run.provider();
      await using _ = await drain(old, by);
      await run.line(/^began after [1-9]/, 0);
      assert.notEqual((await run.provider()).name, old.name);
      await assertNoStepLost(run);
    });

  it("stops nothing when its line is broken: first to the nodes, then for over two minutes to the chain too", async () => {
    // The follower gets a group of its own, by which this namespace's firewall knows its packets. Its threads cannot set one.
    const NODE_OPTIONS = "--import=data:text/javascript,try{process.setgid(4242)}catch{}";
    await using run = await started(counter("offline"), { NODE_OPTIONS });
    await until("a witness", async () => (await run.status()).witnesses);
    const nft = (input: string) => execFileSync("nft", [input]);
    const step = async () => (await run.status()).attempts?.[0]?.steps?.last ?? 0;
    const { port } = new URL(network.record.network.rpcUrls[0] ?? "");
    nft("add table inet line; add chain inet line out { type filter hook output priority 0; }");
    try {
      for (const [packets, seconds] of [
        [`th dport != ${port}`, 40],
        ["", 130],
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
    await using run = await started(counter("patient"));
    const provider = await run.provider();
    const [witness = "0x"] = await until("a witness", async () => (await run.status()).witnesses);
    const { links } = run.consumer.session;
    const node = provider.operator.address;
    assert.deepEqual(await links.ask(witness, "probe", { node }), { isGone: false });
    run.command.child.kill("SIGSTOP");
    await until("40 s of steps", async () => ((await run.status()).attempts?.[0]?.steps?.last ?? 0) > 80);
    run.command.child.kill("SIGCONT");
    await run.line(/^step 90$/);
    await killDaemon(network, provider, "SIGTERM");
    await run.command.until(/The node does not answer/);
    assert.deepEqual(await links.ask(witness, "probe", { node }), { isGone: false });
    await startDaemon(network.state, provider);
    await run.command.until(/The node answers again/);
    assert.equal((await run.record()).orders.length, 1);
    await assertNoStepLost(run);
  });
});
