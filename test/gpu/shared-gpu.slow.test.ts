/** Several jobs of one user on a GPU. With `DEKUPER_TEST_PODS=real`, this runs on Kubernetes. */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import { MIN_SECONDS } from "@dekuper/protocol";
import { isOver, type RunSummary } from "../../packages/client/src/chain/runs.ts";
import type { Consumer } from "../kit/consumer.ts";
import { restartDaemon } from "../kit/faults.ts";
import { jsonHere, outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until as poll } from "../kit/until.ts";

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

/** Each look runs commands, which would otherwise take the processors from the market. */
const until = <Value>(what: string, ask: () => Value | Promise<Value>): Promise<NonNullable<Value>> =>
  poll(what, ask, { intervalMs: 1_000 });

const SAY_GPU = 'echo "on $NVIDIA_VISIBLE_DEVICES of $(nvidia-smi -L | wc -l)"';

interface ShownRun {
  readonly cost: string;
  readonly phase: string;
  readonly end?: { readonly kind: string };
}

const sum = (amounts: readonly bigint[]): bigint => amounts.reduce((all, amount) => all + amount, 0n);

/** The oldest first. */
const ordersOf = async ({ session: { market, key } }: Consumer): Promise<RunSummary[]> =>
  (await market.runs(key.account.address)).toReversed();

const show = ({ user }: Consumer, name: string): Promise<ShownRun> => jsonHere(user, "show", name);

/** Submits a job, and returns its GPU once it runs. */
async function begin({ user }: Consumer, name: string, command: string, perGpu = 3): Promise<string> {
  const file = user.task(name, `${SAY_GPU}\necho ${name} >/output/name\n${command}`, {
    gpu: 1,
    perGpu,
    grace: "2s",
  });
  await user.run("run", file, "--wait", "--detach", "--to", name);
  return until(`the start of ${name}`, async () =>
    gpuIn(await outputHere(user, "logs", name).catch(() => "")),
  );
}

const gpuIn = (log: string): string | undefined => /^on (\S+) of 1$/m.exec(log)?.[1];

/** Waits for the runs' ends, and checks that their receipts are on the chain and that their costs add up. Returns how they ended. */
async function settle(consumer: Consumer, folders: Readonly<Record<string, string>>): Promise<unknown[]> {
  const runs = await until("the end of all runs and leases", async () => {
    const all = await Promise.all(Object.keys(folders).map((name) => show(consumer, name)));
    return all.every(({ phase }) => phase === "ended") && (await ordersOf(consumer)).every(isOver)
      ? all
      : undefined;
  });
  const { user } = consumer;
  for (const folder of Object.values(folders))
    await outputHere(user, "verify", user.path(folder), "--strict");
  const costs = await Promise.all(
    Object.keys(folders).map(async (name) => BigInt((await show(consumer, name)).cost)),
  );
  assert.equal(sum(costs), sum((await ordersOf(consumer)).map(({ paid }) => paid)));
  return runs.map(({ end }) => end?.kind);
}

describe("jobs with `perGpu`", () => {
  it("share a GPU with their own account only, which is paid for until the last has ended", async () => {
    const [consumer, other] = [await network.consumer(), await network.consumer()];
    const { user } = consumer;
    const gpu = await begin(consumer, "host", HOLD, 2);
    assert.notEqual(await begin(other, "foreign", HOLD, 2), gpu);
    assert.equal(await begin(consumer, "guest", HOLD, 2), gpu);
    assert.notEqual(await begin(consumer, "third", "true", 2), gpu);
    await other.user.release("foreign");

    await user.release("host");
    await until("the host's result", () => user.has("host/receipt.json"));
    await restartDaemon(network, network.provider(0));
    assert.notEqual(await begin(consumer, "late", "true", 2), gpu);
    assert.equal((await show(consumer, "guest")).phase, "running");
    assert.deepEqual((await ordersOf(consumer)).slice(0, 2).map(isOver), [false, false]);

    await user.release("guest");
    const ends = await settle(consumer, { host: "host", guest: "guest", third: "third", late: "late" });
    assert.deepEqual(new Set(ends), new Set(["succeeded"]));
    const [host, guest, third] = await ordersOf(consumer);
    assert.ok(host && guest && third);
    assert.equal(host.ratePerHour, third.ratePerHour);
    assert.ok(guest.ratePerHour < host.ratePerHour / 10n);
    // A lease that is completed in its first minute ends with that minute.
    const latest = Math.max(host.endedAt ?? 0, guest.orderedAt + MIN_SECONDS);
    assert.ok(latest >= (guest.endedAt ?? Number.POSITIVE_INFINITY), `${latest} < ${guest.endedAt}`);
  });

  it("are repeated alone if they run out of GPU memory, and elsewhere if their host is stopped", async () => {
    const consumer = await network.consumer();
    const { user } = consumer;
    const gpu = await begin(consumer, "host", HOLD);
    const beside = `[ "$NVIDIA_VISIBLE_DEVICES" != ${gpu} ] ||`;
    assert.equal(await begin(consumer, "patient", `${beside} { ${HOLD}; }`), gpu);
    await begin(
      consumer,
      "large",
      'mkdir /output/once\necho "RuntimeError: CUDA out of memory." >&2\nexit 1',
    );
    await until("the end of the large job", async () => (await show(consumer, "large")).end);
    assert.doesNotMatch(user.read("large/log"), /exists/);
    assert.notEqual(gpuIn(user.read("large/log")) ?? gpu, gpu);
    assert.equal((await ordersOf(consumer)).length, 4);

    await user.run("stop", "host");
    const ends = await settle(consumer, { host: "host", patient: "patient", large: "large" });
    assert.deepEqual(ends, ["stopped", "succeeded", "failed"]);
    assert.equal((await ordersOf(consumer)).length, 5);
  });

  it("run a sweep on the only free GPU, each trial with its own files, log and end", async () => {
    const consumer = await network.consumer();
    const { user } = consumer;
    await network.user.run("run", network.user.task("rest", HOLD, { gpu: 7 }), "--wait", "--detach");
    await until("the other GPUs are taken", async () => (await show(network, "rest")).phase === "running");
    const script = [
      SAY_GPU,
      `for folder in . /output "\${TMPDIR:-/tmp}"; do ls "$folder"/mark-* 2>/dev/null || :; touch "$folder/mark-$N"; done`,
      `[ "$N" -gt 4 ] || { ${HOLD}; }`,
      '[ "$N" != 5 ] || exit 7',
    ];
    const file = user.task("fit", script.join("\n"), { gpu: 1 });
    const sweep = user.start("run", file, "--sweep", "N=1..9", "--per-gpu", "3", "--to", "got", "--yes");
    const names = Array.from({ length: 9 }, (_, at) => `fit-${at + 1}`);
    const gpuOf = async (name: string) => gpuIn(await outputHere(user, "logs", name).catch(() => ""));
    // Four trials search at once, so any three of them may get the GPU.
    const first = names.slice(0, 4);
    const seen = await until("three trials at once", async () => {
      const all = await Promise.all(first.map(gpuOf));
      return all.filter(Boolean).length >= 3 ? all : undefined;
    });
    const gpus = seen.filter(Boolean);
    assert.deepEqual(gpus, Array(3).fill(gpus[0]));
    const [one = "", two = "", three = ""] = first.filter((_, at) => seen[at]);
    const fourth = first[seen.indexOf(undefined)] ?? "";
    await until("the fourth trial waits", async () => (await show(consumer, fourth)).phase === "waiting");
    await user.release(two);
    await until("the fourth trial", () => gpuOf(fourth));
    await user.release(fourth);
    await until("the last trial", async () => (await show(consumer, "fit-9")).end);
    await Promise.all([user.release(one), user.release(three)]);
    await sweep.ended;
    await network.user.release("rest");

    const ends = await settle(consumer, Object.fromEntries(names.map((name) => [name, `got/${name}`])));
    assert.deepEqual(
      ends,
      names.map((name) => (name === "fit-5" ? "failed" : "succeeded")),
    );
    const [own, elsewhere] = await Promise.all(
      [user, user.otherMachine()].map(async (machine) => {
        const { trials } = await jsonHere<{ trials: (ShownRun & { name: string })[] }>(
          machine,
          "show",
          "fit",
        );
        return trials.map(({ name, end, cost }) => `${name} ${end?.kind} ${cost}`).sort();
      }),
    );
    assert.deepEqual(elsewhere, own);
    assert.equal((await ordersOf(consumer)).length, 3);
    for (const [at, name] of names.entries()) {
      assert.equal(user.read(`got/${name}/log`).replaceAll(/^dekuper: .*\n/gm, ""), `on ${gpus[0]} of 1\n`);
      assert.ok(user.has(`got/${name}/output/mark-${at + 1}`));
    }
  });
});
