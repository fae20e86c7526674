/** A machine that is paid for takes the user's next job. With `DEKUPER_TEST_PODS=real`, this runs on Kubernetes. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { isOver, type RunSummary } from "../../packages/client/src/chain/runs.ts";
import { readQueue } from "../../packages/client/src/transport/read-queue.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import type { Consumer } from "../kit/consumer.ts";
import { restartDaemon } from "../kit/faults.ts";
import { jsonHere, outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

/** A job takes all of the provider's GPUs, so that the others have to wait for it. */
const WHOLE_NODE = { gpu: 8 };

interface ListedRun {
  readonly id: string;
  readonly name: string;
  readonly cost: string;
  readonly phase: string;
  readonly end?: { readonly kind: string };
}

const ordersOf = ({ session: { market, key } }: Consumer): Promise<RunSummary[]> =>
  market.runs(key.account.address);

const endedOrdersOf = (consumer: Consumer): Promise<RunSummary[]> =>
  until("the end of all leases", async () => {
    const orders = await ordersOf(consumer);
    return orders.every(isOver) ? orders : undefined;
  });

const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((all, amount) => all + amount, 0n);

describe("a machine whose job has ended", () => {
  it("runs a sweep's trials in turn, each as if it were alone", async (t) => {
    const consumer = await network.consumer();
    const { user } = consumer;
    const places = `. "$HOME" "\${TMPDIR:-/tmp}" "$CHECKPOINT_DIR" /output`;
    const script = [
      `for folder in ${places} /etc; do ls -d "$folder"/left-* 2>/dev/null || :; done`,
      'grep -ls "slee[p].86399" /proc/[0-9]*/cmdline || :',
      'echo "trial $N: $(cat code gone)"',
      "{ readlink /proc/self/ns/pid; cut -d ' ' -f 22 /proc/1/stat; } >/output/pod",
      `for folder in ${places}; do mkdir "$folder/left-$N"; echo $N >"$folder/left-$N/file"; done`,
      "echo changed >code; rm gone",
      '[ "$N" != 1 ] || { setsid sleep $((86400 - 1)) >/dev/null 2>&1 & }',
      // No cleaning can undo this, so the next job gets a new pod. A light market's image is read-only.
      '[ "$N" != 2 ] || touch /etc/left-2 2>/dev/null || :',
      // With a checkpoint, a command that fails would be started again.
      '[ "$N" != 3 ] || { rm -r "$CHECKPOINT_DIR/left-3"; exit 7; }',
    ];
    user.write({ code: "as ", gone: "submitted" });
    const file = user.task("fit", script.join("\n"), { ...WHOLE_NODE, inputs: ["code", "gone"] });
    await user.start("run", file, "--sweep", "N=1..5", "--to", "got", "--yes").ended;
    const numbers = [1, 2, 3, 4, 5];
    const orders = await endedOrdersOf(consumer);
    const runs = await Promise.all(numbers.map((at) => jsonHere<ListedRun>(user, "show", `fit-${at}`)));

    await t.test("one order pays for all, and their costs add up to it", () => {
      assert.equal(orders.length, 1);
      assert.equal(sum(runs.map(({ cost }) => BigInt(cost))), orders[0]?.paid);
      assert.equal(new Set(runs.map(({ id }) => id)).size, numbers.length);
    });

    await t.test("each has its own files, log and end", async () => {
      for (const at of numbers) {
        const log = user.read(`got/fit-${at}/log`).replaceAll(/^dekuper: .*\n/gm, "");
        assert.equal(log, `trial ${at}: as submitted\n`);
        assert.match(await outputHere(user, "logs", `fit-${at}`), new RegExp(`^trial ${at}: `, "m"));
        const left = numbers.filter((other) => user.has(`got/fit-${at}/output/left-${other}`));
        assert.deepEqual(left, [at]);
      }
      assert.deepEqual(
        runs.map(({ end }) => end?.kind),
        ["succeeded", "succeeded", "failed", "succeeded", "succeeded"],
      );
    });

    await t.test("they share a pod, unless one has changed the image", () => {
      const [first, second, ...later] = numbers.map((at) => user.read(`got/fit-${at}/output/pod`));
      assert.deepEqual([second, new Set(later).size], [first, 1]);
    });

    await t.test("the chain records each result", async () => {
      for (const at of numbers) await outputHere(user, "verify", user.path(`got/fit-${at}`), "--strict");
    });

    await t.test(
      "an earlier job's result can be fetched again, also after a restart of the daemon",
      async () => {
        await restartDaemon(network, network.provider(0));
        await user.run("fetch", runs[1]?.id.slice(0, 10) ?? "", "--to", "again");
        assert.equal(user.read("again/output/left-2/file"), "2\n");
        await user.run(
          "run",
          user.task("use", "cat from/left-4/file", { inputs: [{ from: "run://fit-4", to: "from" }] }),
          "--to",
          "used",
        );
        assert.equal(user.read("used/log"), "4\n");
      },
    );
  });

  it("takes unrelated runs, and a stop of one leaves the others alone", async () => {
    const consumer = await network.consumer();
    const { user } = consumer;
    const submit = (name: string, command: string, fields = {}) =>
      user.run(
        "run",
        user.task(name, `echo ${name} >/output/name; ${command}`, { ...WHOLE_NODE, ...fields }),
        "--wait",
        "--detach",
        "--to",
        name,
      );
    await submit("one", `echo begun; ${HOLD}`, { env: { ONLY_FIRST: "seen" } });
    await user.untilLogged("one", /begun/);
    await submit("two", `echo "begun \${ONLY_FIRST:-clean}"; ${HOLD}`);
    await submit("three", "echo third");
    const isHeldNext = async () => (await jsonHere<ListedRun>(user, "show", "three")).phase === "waiting";
    await until("the third run waits", isHeldNext);
    // The node learns of the waiting runs with the next request for the status.
    await user.run("extend", "one", "10m", "--yes");
    await user.release("one");
    await user.untilLogged("two", /begun clean/);
    assert.equal((await ordersOf(consumer)).length, 1);
    await user.start("stop", "one", "--now").ended;
    assert.equal((await jsonHere<ListedRun>(user, "show", "two")).phase, "running");
    await user.run("stop", "two");
    await until("the third result", () => user.has("three/receipt.json"));
    const orders = await endedOrdersOf(consumer);
    const runs = await jsonHere<ListedRun[]>(user, "list");
    assert.deepEqual(Object.fromEntries(runs.map(({ name, end }) => [name, end?.kind])), {
      one: "succeeded",
      two: "stopped",
      three: "succeeded",
    });
    assert.equal(sum(runs.map(({ cost }) => BigInt(cost))), sum(orders.map(({ paid }) => paid)));
    for (const name of ["one", "two", "three"]) await outputHere(user, "verify", user.path(name), "--strict");
  });

  const skip = process.env.DEKUPER_TEST_PODS === "real" && "only a light market's providers keep a queue";
  it("goes to a colleague whose run is ahead of the next job", { skip }, async () => {
    const [own, colleague] = [await network.consumer(), await network.consumer()];
    const submit = ({ user }: Consumer, name: string) =>
      user.run("run", user.task(name, `echo begun; ${HOLD}`, WHOLE_NODE), "--wait", "--detach");
    await submit(own, "first");
    await own.user.untilLogged("first", /begun/);
    await submit(colleague, "between");
    const queue = () => readQueue(own.session.links, network.provider(0).operator.address);
    await until("the colleague's ticket", async () => (await queue())?.tickets.length === 1);
    await submit(own, "last");
    await own.user.run("extend", "first", "10m", "--yes");
    await own.user.release("first");
    await colleague.user.untilLogged("between", /begun/);
    assert.equal((await jsonHere<ListedRun>(own.user, "show", "last")).phase, "waiting");
    await colleague.user.release("between");
    await own.user.untilLogged("last", /begun/);
    await own.user.release("last");
  });
});
