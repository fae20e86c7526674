/** Every kind of move, in one market. `move.ts` has the plain one. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { moveRun } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Address } from "viem";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { drain } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { aTraining, managedBy, type Shown, UNDISTURBED } from "../managed/training.ts";
import { assertNoStepLost, counter, startCounter, WEIGHTS } from "./counter.ts";
import { anSdkUser, logOf } from "./sdk-user.ts";
import { testSlurmAfterMove } from "./slurm.ts";
import { testSplitAfterMove } from "./split.ts";
import { foundIn, SHOW, VolumeUser } from "./volume-user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 3, images: ["busybox", "dekuper"] });
after(() => network[Symbol.asyncDispose]());
const [first, second, third] = [network.provider(0), network.provider(1), network.provider(2)];
const pair = [first, second].map(({ operator }) => operator.address);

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

describe("a move", { concurrency: 4 }, () => {
  it("passes the state from node to node, with the run's volume, and `logs -f` follows it", async () => {
    const before = `${WEIGHTS}; echo x >> /data/starts; echo starts $(wc -l < /data/starts)`;
    await using run = await startCounter(
      network,
      counter("direct", { volumes: { data: "/data" } }, { before }),
    );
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
    await using run = await startCounter(
      network,
      counter("deaf", { grace: "1s", command: "trap '' TERM; echo step 3; sleep 900" }),
    );
    await run.ask("move");
    await run.command.until(
      /It had saved nothing, so it begins again. The command had not ended within its `grace`/,
    );
  });

  it("is called off if the new provider does not start, and the run goes on where it was", async () => {
    await using run = await startCounter(network, counter("back"));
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
    await using run = await startCounter(network, counter("orphan"));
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
    await using run = await startCounter(network, counter("heir"));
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
    const task = counter("bound", { only: pair });
    await using run = await startCounter(network, task);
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
      ["budget", /the budget has .* left.* admits dearer providers/],
    ] as const) {
      // The order lasts an hour, so both limits just admit the cheaper provider.
      const most = ((Number((await run.record()).leases[0]?.ratePerHour) * 1.05) / 1e6).toFixed(6);
      await using limited = await startCounter(network, { ...task, [limit]: most });
      assert.match(await refusalOf(limited), words);
      assert.equal((await limited.status()).attempt, 1);
    }
    assert.equal((await run.status()).attempt, 1);
    await assertNoStepLost(run);
    assert.match(await refusal(), /bound has ended.*`dekuper show bound`/);
  });

  it("takes a checkpoint and a volume there and back while they change, and loses no step", async () => {
    const before = `cd /data || exit; ${SHOW}; stops=$(cat stops || echo 0)
(while :; do i=$((i + 1)); echo $i > busy; sleep 0.2; done) & writer=$!
trap 'kill $writer || true; wait; rm -f busy; echo $((stops + 1)) > stops' EXIT`;
    const task = counter("twice", { only: pair, volumes: { data: "/data" } }, { savesAlways: true, before });
    await using run = await startCounter(network, task);
    const user = new VolumeUser(run.consumer);
    await user.untilSaved();
    for (const stops of [1, 2]) {
      const from = run.lines.length;
      await run.ask("move");
      assert.equal(foundIn((await run.line(/^has:/, from)).text), `stops=${stops}`);
      await run.line(/^step \d+$/);
    }
    await assertNoStepLost(run);
    assert.equal(await user.look(first), "stops=3");
  });

  it("adds `onRestart`, which the first start lacks, and with `shards: own` gives each worker only its own shard", async () => {
    const files = {
      "train.sh": `cd $CHECKPOINT_DIR; echo "start of $NODE_RANK: [$*] [$(echo $(ls))]"
echo 1 > shard$NODE_RANK.pt; test $NODE_RANK = 1 || echo 1 > meta.json; exec sleep 900`,
    };
    const task = {
      name: "own",
      template: "batch",
      command: "sh train.sh",
      onRestart: "--resume last.pt",
      shards: "own",
    };
    await using run = await FollowedRun.start(network, {
      task: {
        ...task,
        workers: 2,
        inputs: ["train.sh"],
        resources: { cpu: 1, memory: "128Mi", storage: "256Mi", duration: "30m" },
      },
      files,
    });
    await run.line(/start of 0: \[\] \[\]$/, 0);
    await until("a checkpoint", async () => (await run.status()).checkpoint);
    await run.ask("move");
    const logs = () => run.ask<{ logs: { log: string }[] }>("logs");
    await until("both starts", async () => JSON.stringify(await logs()).match(/--resume/g)?.length === 2);
    for (const [rank, { log }] of (await logs()).logs.entries())
      assert.ok(log.includes(`start of ${rank}: [--resume last.pt] [meta.json shard${rank}.pt]`), log);
  });

  it("gives a task that names only its GPUs its share of each provider, also at a second start and a resume", async () => {
    const { start } = await anSdkUser(network);
    const command = 'echo "$PYTHON_CPU_COUNT vCPUs, saved: $(ls /output)"; touch /output/state; sleep 900';
    const task = { template: "batch", command, only: pair };
    const run = await start(task);
    await logOf(run, "saved:");
    const first = (await run.overview()).local?.launched;
    assert.ok(first !== undefined && first.spec.resources.storageMiB > 2048);
    assert.equal(first.leases[0]?.fit?.excess, undefined, "it costs the list price");
    await run.move();
    const [moved] = (await run.overview()).local?.launched?.leases ?? [];
    assert.notEqual(moved?.node, first.leases[0]?.node);
    assert.ok(moved?.fit !== undefined && moved.fit.size.storageMiB <= first.spec.resources.storageMiB);
    assert.equal((await start(task)).id, run.id, "it is the same work");
    await run.stop();
    await run.result();
    const resumed = await start(task, { resume: true });
    assert.match(await logOf(resumed, "state"), /saved: state/);
    await resumed.stop();
  });

  it("of a managed run follows the wish of another machine, which gets its result", async () => {
    const { user, path } = await aTraining(network, "moved", { env: { HOLD: "1" } });
    await user.json("run", path, ...managedBy(third), "--detach");
    const other = user.otherMachine();
    await other.untilLogged("moved", /step 10/);
    const { from, node } = await other.json<{ from: { node: Address }; node: Address }>("move", "moved");
    assert.deepEqual(
      new Set([from.node, node]),
      new Set([first, second].map(({ operator }) => operator.address)),
    );
    await until("its result", async () => (await other.json<Shown>("show", "moved")).end);
    await other.json("fetch", "moved", "--to", user.path("got"));
    assert.equal(user.read("got/output/weights"), UNDISTURBED);
  });

  testSplitAfterMove(network);
  testSlurmAfterMove(network);
});

describe("a follower", () => {
  for (const by of ["20m", "now"])
    it(`moves the run unasked when its provider drains by ${by}`, async () => {
      await using run = await startCounter(network, counter("drained"));
      const old = await run.provider();
      await using _ = await drain(old, by);
      await run.line(/^began after [1-9]/, 0);
      assert.notEqual((await run.provider()).name, old.name);
      await assertNoStepLost(run);
    });
});
