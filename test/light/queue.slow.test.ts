/** A light market's providers serve only listed accounts, so they keep queues as a lab's workstations do. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { RunOverview } from "@dekuper/client";
import { freshAccount } from "../../devnet/market/src/state.ts";
import { readQueue } from "../../packages/client/src/transport/read-queue.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { Consumer, connectTo } from "../kit/consumer.ts";
import { restartDaemon } from "../kit/faults.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { killSupervisors } from "../kit/supervisors.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";

reuseCommandProcesses();

type Listed = Pick<RunOverview, "id" | "name" | "phase" | "queue" | "state">;

/** In a CI job, a submission returns only once the run has a provider or a ticket. */
const inCi = (user: User): User => user.with({ env: { CI: "true" } });

it("members take turns at a workstation with eight GPUs", async (t) => {
  await using network = await TestMarket.open({ mode: "light", providers: 1 });
  const [ada, bob] = [await network.consumer(), network];
  const [adaAccount, bobAccount] = [ada, bob].map(({ session }) => session.key.account.address);
  const node = network.provider(0).operator.address;
  const taskOf = (user: User, name: string, gpu: number, duration: string): string =>
    user.task(name, HOLD, { gpu, resources: { duration } });
  const submit = (user: User, name: string, gpu: number, duration: string) =>
    inCi(user).json<Listed>("run", taskOf(user, name, gpu, duration), "--wait", "--detach");
  const listed = async (user: User, name: string) =>
    (await jsonHere<Listed[]>(user, "list")).find((run) => run.name === name);
  const queue = async () => (await readQueue(bob.session.links, node)) ?? assert.fail("no queue");
  const waiting = async () => (await queue()).tickets.map(({ member, gpus }) => [member, gpus]);
  const untilRunning = (user: User, name: string) =>
    until(`${name} runs`, async () => (await listed(user, name))?.state === "running", { intervalMs: 2_000 });

  await t.test("a large run holds the free GPUs, and says when it will start", async () => {
    assert.equal((await submit(ada.user, "first", 4, "20m")).phase, "running");
    const large = await submit(ada.user, "large", 8, "5m");
    const [{ endsAt } = assert.fail()] = (await queue()).leases;
    assert.partialDeepStrictEqual(large.queue, { position: 1, node, expectedStartAt: endsAt });
    const shown = (await ada.user.run("show", "large")).replace(/\s+/g, " ");
    assert.match(shown, /Position 1 in the queue of .*, expected to start within \d+m\./);
  });

  await t.test("a longer run waits behind it, and its allowance counts as its member", async () => {
    await bob.user.json("allowance", "give", "ci", "50", "--export", "ci.key");
    const ci = bob.user.with({ env: { DEKUPER_KEY: bob.user.path("ci.key") } });
    assert.equal((await submit(ci, "long", 1, "40m")).queue?.position, 2);
    assert.deepEqual(await waiting(), [
      [adaAccount, 8],
      [bobAccount, 1],
    ]);
  });

  await t.test("a short run goes first, but is not extended into the reservation", async () => {
    assert.equal((await submit(bob.user, "short", 1, "5m")).phase, "running");
    await restartDaemon(network, network.provider(0));
    await until("the queue is back", async () => (await waiting().catch(() => [])).length === 2);
    await until(
      "the extension is refused for the queue's sake",
      async () => {
        const extension = bob.user.start("--yes", "extend", "short", "30m");
        await extension.output(1);
        return /reserved for a run that has waited longer/.test(extension.stderr().replace(/\s+/g, " "));
      },
      { intervalMs: 1_000 },
    );
  });

  await t.test("the large run gets the machine once both have ended", async () => {
    await Promise.all([bob.user.json("stop", "short", "--now"), ada.user.json("stop", "first", "--now")]);
    await untilRunning(ada.user, "large");
    await until("only the longer run waits", async () => (await waiting()).length === 1);
    assert.deepEqual(
      (await queue()).leases.map(({ member, gpus }) => [member, gpus]),
      [[adaAccount, 8]],
    );
  });

  await t.test("a stop gives the ticket back, even without a supervisor", async () => {
    await submit(ada.user, "unwanted", 8, "5m");
    assert.equal((await waiting()).length, 2);
    await killSupervisors(ada.user.stateDir, network.record.network);
    await ada.user.json("stop", "unwanted");
    assert.deepEqual(await waiting(), [[bobAccount, 1]]);
  });

  await t.test("a shell waits too, and Ctrl-C cancels it", async () => {
    const size = ["--cpu", "1", "--memory", "64Mi", "--storage", "64Mi", "--duration", "10m"];
    const shell = ada.user.start(
      "--yes",
      "shell",
      "--gpu",
      "1",
      ...size,
      "--image",
      "busybox",
      "--wait",
      "--",
      "true",
    );
    await until(
      "the shell waits",
      async () => shell.child.exitCode !== null || (await waiting()).length === 2,
      { context: () => shell.stderr() },
    );
    assert.equal(shell.child.exitCode, null, shell.stderr());
    shell.child.kill("SIGINT");
    await until("its ticket is gone", async () => (await waiting()).length === 1, {
      context: () => shell.stderr(),
    });
  });

  await t.test("the longer run starts last", async () => {
    await ada.user.json("stop", "large", "--now");
    await until("it runs", async () => (await queue()).leases.some(({ member }) => member === bobAccount));
    assert.deepEqual(await waiting(), []);
  });

  await t.test("a stranger cannot read the queue", async () => {
    const stranger = await connectTo(network.state, new User(), freshAccount().privateKey);
    const { links } = network.use(new Consumer(stranger)).session;
    await assert.rejects(readQueue(links, node), { code: "NOT_ALLOWED" });
  });
});

it("two workstations count each other's GPUs, and a run takes the first turn at either", async () => {
  await using network = await TestMarket.open({ mode: "light", providers: 2 });
  const [ada, bob] = await Promise.all([network.consumer(), network.consumer()]);
  const [large, small] = [network.provider(0).operator.address, network.provider(1).operator.address];
  const submit = (user: User, name: string, gpu: number, ...flags: string[]) =>
    inCi(user).json<Listed>("run", user.task(name, HOLD, { gpu }), "--wait", "--detach", ...flags);
  const queueOf = async (node: typeof large) => (await readQueue(bob.session.links, node)) ?? assert.fail();
  const bobAccount = bob.session.key.account.address;
  await Promise.all([
    submit(network.user, "full", 8, "--only", large),
    submit(ada.user, "own", 4, "--only", small),
  ]);
  await submit(ada.user, "older", 4, "--only", large);
  await submit(bob.user, "younger", 4);
  await until(
    "the younger run is first",
    async () => (await queueOf(large)).tickets[0]?.member === bobAccount,
  );
  await ada.user.json("stop", "own", "--now");
  await until("it runs at the other", async () => (await queueOf(small)).leases[0]?.member === bobAccount);
  await until("its other ticket is gone", async () => (await queueOf(large)).tickets.length === 1);
});
