/** Managed runs on real pods, through the command. The last two groups destroy a provider each. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { mkdtemp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Run } from "@dekuper/client";
import { LOCAL_MARKET } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { startWebhook } from "../../packages/client/test/webhook-server.ts";
import { runJson, start, startProgram } from "../lib/command-line.ts";
import { loseCluster } from "../lib/disasters.ts";
import { COPIED, otherMachine, untilLogged } from "../lib/managed-run.ts";
import { NetworkFixture } from "../lib/network-fixture.ts";
import { root } from "../lib/run-suite.ts";
import { until } from "../lib/until.ts";

const webhook = await startWebhook({ after });
const notify = webhook.url.replace("127.0.0.1", LOCAL_MARKET.host);
const network = await NetworkFixture.open({
  providers: 3,
  images: ["busybox", "dekuper"],
  hosts: { privateHosts: [new URL(notify).host] },
});
after(() => network[Symbol.asyncDispose]());
const [first, second, third] = network.record.providers as [LocalProvider, LocalProvider, LocalProvider];
const MANAGED = ["--managed", "--controller", third.operator.address];

/** Each step's weights follow from the last ones. With HOLD, a run that began at zero rests half-way until a file tells it to go on. */
const TRAIN = `
step=0; weights=$SEED$(cat data/start)
[ -e $CHECKPOINT_DIR/last ] && read step weights < $CHECKPOINT_DIR/last && HOLD=
echo "begins at step $step"
while [ $step -lt 20 ]; do
  step=$((step + 1)); weights=$(echo $weights $step | sha256sum | cut -c1-64)
  echo $step $weights > /tmp/next && mv /tmp/next $CHECKPOINT_DIR/last
  echo "step $step"
  while [ $step = 10 ] && [ -n "$HOLD" ] && [ ! -e /tmp/go ]; do sleep 0.2; done
done
echo $weights > /output/weights
`;

interface Shown {
  readonly name: string;
  readonly phase: string;
  readonly cost: string;
  readonly extendedSeconds: number;
  readonly supervisor: number | null;
  readonly end: { readonly kind: string } | null;
  readonly leases: readonly { readonly node: Address; readonly taskId: Hex; readonly index: number }[];
  readonly controller: {
    readonly taskId: Hex;
    readonly node: Address;
    readonly isGone: boolean;
    readonly cost: string;
  };
}

/** A consumer with a project. */
async function user(name: string, fields: object = {}) {
  const consumer = await network.consumer();
  const folder = await mkdtemp(network.state.path("project-"));
  const path = join(folder, "task.yaml");
  const resources = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "20m" };
  const inputs = ["train.sh", { from: "start", to: "data/start" }];
  const task = { name, template: "batch", command: "sh train.sh", inputs, resources, budget: 1, ...fields };
  await writeFile(path, JSON.stringify(task));
  await writeFile(join(folder, "train.sh"), TRAIN);
  await writeFile(join(folder, "start"), "seed");
  const env = { DEKUPER_STATE: consumer.stateDir };
  const { market, key } = consumer.session;
  const ask = <Value = Shown>(
    args: readonly string[],
    at = env as Readonly<Record<string, string>>,
    exitCode = 0,
  ) => runJson<Value>(["--json", "--yes", ...args], { env: at, exitCode });
  const when = (what: string, holds: (run: Shown) => unknown, at?: Readonly<Record<string, string>>) =>
    until(what, async () => {
      const run = (await ask<Shown[]>(["list"], at)).find((one) => one.name === name);
      return run && holds(run) ? run : undefined;
    }) as Promise<Shown>;
  const funds = () => market.funds(key.account.address).then(({ free, tokens }) => free + tokens);
  const weightsIn = (result: string) => readFile(join(folder, result, "output", "weights"), "utf8");
  /** It asks only the chain, so no machine of the user does anything meanwhile. */
  const untilControllerEnds = () =>
    until(
      "the controller's end",
      async () => (await market.runs(key.account.address))[0]?.state === "completed",
    );
  return { consumer, folder, path, env, market, ask, when, funds, weightsIn, untilControllerEnds };
}

async function lose(provider: LocalProvider): Promise<void> {
  await network.killDaemon(provider);
  await loseCluster(provider);
}

/** The weights of the same script in an ordinary run. */
const undisturbed = await user("plain").then(async ({ path, folder, ask, weightsIn }) => {
  await ask(["run", path, "--to", join(folder, "got")]);
  return weightsIn("got");
});

describe("a managed run", { concurrency: 4 }, () => {
  it("is planned with its controller's price and power, and refused before any money moves", async () => {
    const { path, env, ask, funds } = await user("planned");
    const before = await funds();
    const plan = start("dekuper", ["plan", path, ...MANAGED], env);
    assert.equal(await plan.ended, 0, plan.stderr());
    assert.match(
      plan.stdout().replace(/\s+/g, " "),
      /controller provider3, .* trust provider3 could take the budget, 1\.00 \w+, and read your data/,
    );
    const refusal = async (...flags: string[]) =>
      (await ask<{ error: { message: string } }>(["run", path, ...flags], env, 2)).error.message;
    assert.match(await refusal("--managed"), /needs a provider that you trust/);
    assert.match(await refusal(...MANAGED, "--keep", "5m"), /cannot `keep` its machine/);
    assert.equal(await funds(), before);
  });

  it("runs a sweep, which another machine follows to its results", async () => {
    const { consumer, path, ask, funds, untilControllerEnds } = await user("sweep");
    const before = await funds();
    await ask(["run", path, ...MANAGED, "--sweep", "SEED=a,b", "--detach"]);
    await untilControllerEnds();
    const spent = before - (await funds());
    const other = await otherMachine(consumer);
    const runs = await ask<Shown[]>(["list"], other);
    assert.deepEqual(runs.map(({ name, end }) => `${name} ${end?.kind}`).sort(), [
      "sweep-1 succeeded",
      "sweep-2 succeeded",
    ]);
    const rest = spent - runs.reduce((sum, { cost }) => sum + BigInt(cost), 0n);
    assert.ok(rest >= 0n && rest < 2n, `${rest} base units are neither paid nor back`);
    const weights = new Set<string>();
    for (const { name } of runs) {
      const to = join(other.DEKUPER_STATE ?? "", name);
      await ask(["fetch", name, "--to", to], other);
      weights.add(await readFile(join(to, "output", "weights"), "utf8"));
    }
    assert.equal(weights.size, 2);
  });

  it("is started from Python at two providers, and its controller calls the webhook", async () => {
    const fields = { providers: 2, workers: 2, notify };
    const { path, folder, env, ask, untilControllerEnds } = await user("pair", fields);
    const program = `import dekuper; dekuper.run("${path}", controller="${third.operator.address}", detach=True)`;
    const python = startProgram("python3", ["-B", "-c", program], {
      env: {
        ...env,
        DEKUPER_COMMAND: `${process.execPath} ${join(root, "cli/bin/dekuper.mjs")}`,
        PYTHONPATH: join(root, "packages/python"),
      },
    });
    assert.equal(await python.ended, 0, python.stderr());
    await untilControllerEnds();
    assert.partialDeepStrictEqual(webhook.got, [{ name: "pair", event: "ended" }]);
    const { end, leases } = await ask(["show", "pair"]);
    assert.deepEqual([end?.kind, leases.length], ["succeeded", 2]);
    await ask(["fetch", "pair", "--to", join(folder, "got")]);
    const files = globSync("got/**/weights", { cwd: folder });
    assert.ok(files.length > 0);
    for (const file of files) assert.equal(await readFile(join(folder, file), "utf8"), undisturbed);
  });

  it("prints why it has failed, also if the user's machine slept from its launch to its end", async () => {
    const command = "echo no module named torhc; exit 3";
    const { path, folder, env, untilControllerEnds } = await user("typo", { command });
    const run = start("dekuper", ["run", path, ...MANAGED, "--yes", "--to", join(folder, "got")], env);
    await run.until(/waiting for the controller to start/);
    run.child.kill("SIGSTOP");
    await untilControllerEnds().finally(() => run.child.kill("SIGCONT"));
    assert.notEqual(await run.ended, 0);
    assert.match(run.stdout(), /^no module named torhc\n[\s\S]*^outcome /m, run.stderr());
  });

  it("ends with the allowance that has started it", async () => {
    const { path, folder, env, market, ask, funds } = await user("nightly", { env: { HOLD: "1" } });
    const [before, key] = [await funds(), join(folder, "ci.key")];
    await ask(["allowance", "give", "ci", "50", "--export", key]);
    const ci = {
      ...(await otherMachine({ state: network.state, stateDir: env.DEKUPER_STATE })),
      DEKUPER_KEY: key,
    };
    await ask(["run", path, ...MANAGED, "--detach"], ci);
    await untilLogged("nightly", /step 10/, ci);
    const { controller, leases } = await ask(["show", "nightly"], ci);
    await ask(["allowance", "close", "ci"]);
    await until(
      "the last pay",
      async () => (await ask<{ locked: string }>(["allowance", "close", "ci"])).locked === "0",
    );
    const orders = await Promise.all([controller, ...leases].map(({ taskId }) => market.run(taskId)));
    assert.equal(
      before - (await funds()),
      orders.reduce((sum, { paid }) => sum + paid, 0n),
    );
    const refused = start("dekuper", ["run", path, "--yes", "--new"], ci);
    assert.notEqual(await refused.ended, 0);
    assert.match(refused.stderr(), /an allowance that has been closed/);
  });

  it("moves on the wish of another machine, which gets its result", async () => {
    const { consumer, path, folder, ask, weightsIn } = await user("moved", { env: { HOLD: "1" } });
    await ask(["run", path, ...MANAGED, "--detach"]);
    const other = await otherMachine(consumer);
    await untilLogged("moved", /step 10/, other);
    const { from, node } = await ask<{ from: { node: Address }; node: Address }>(["move", "moved"], other);
    assert.deepEqual(
      new Set([from.node, node]),
      new Set([first, second].map(({ operator }) => operator.address)),
    );
    await until("its result", async () => (await ask(["show", "moved"], other)).end);
    await ask(["fetch", "moved", "--to", join(folder, "got")], other);
    assert.equal(await weightsIn("got"), undisturbed);
  });

  it("obeys another machine, hires once after its controller's restart, and is resumed", async () => {
    const { consumer, path, folder, env, market, ask, when, weightsIn } = await user("wishes", {
      env: { HOLD: "1" },
    });
    await ask(["run", path, ...MANAGED, "--detach"]);
    const other = await otherMachine(consumer);
    const { controller, leases } = await when("a provider", ({ phase }) => phase === "running", other);
    await untilLogged("wishes", /step 10/, other);
    const shell = start("dekuper", ["shell", "wishes", "--", "cat", "data/start"], other);
    assert.deepEqual([await shell.ended, shell.stdout()], [0, "seed"]);
    await ask(["extend", "wishes", "30h"], other);
    assert.equal((await ask(["show", "wishes"])).extendedSeconds, 30 * 3_600);
    const paidFor = (await market.lease(controller.taskId))?.endsAt ?? 0;
    assert.ok(paidFor > Date.now() / 1000 + 30 * 3_600, "the controller outlasts the run");
    const own = { taskId: controller.taskId, index: 0, node: controller.node, workers: 1 };
    await network.killWorker({ leases: [own] } as unknown as Run, 0);
    await until(
      "the controller's next pod",
      async () => (await consumer.session.links.ask(own.node, "status", own)).attempt > 1,
    );
    await untilLogged(controller.taskId, /running[\s\S]*wishes: running/, env);
    await ask(["stop", "wishes"], other);
    const stopped = await when("its end", ({ phase }) => phase === "ended");
    assert.deepEqual(
      [stopped.end?.kind, stopped.controller.isGone, stopped.leases],
      ["stopped", false, stopped.leases.slice(0, 1)],
    );
    assert.equal(stopped.leases[0]?.taskId, leases[0]?.taskId);
    const resumed = start(
      "dekuper",
      ["run", path, ...MANAGED, "--resume", "--yes", "--to", join(folder, "got")],
      env,
    );
    assert.equal(await resumed.ended, 0, resumed.stderr());
    assert.match(resumed.stdout(), /begins at step 10/);
    assert.equal(await weightsIn("got"), undisturbed);
  });
});

describe("a managed run whose provider is lost", async () => {
  const stranded = await user("stranded", { env: { HOLD: "1" } });
  let [lost, spare] = [first, second];

  it("ends with the weights of an undisturbed run, after the user's command was killed", async () => {
    const { consumer, path, env, ask, funds, untilControllerEnds } = await user("train", {
      env: { HOLD: "1" },
    });
    const before = await funds();
    const { controller: planned } = await ask<{ controller: { total: string } }>(["plan", path, ...MANAGED]);
    const command = start("dekuper", ["run", path, ...MANAGED, "--yes"], env);
    await command.until(/step 10/);
    const { controller, leases } = await ask(["show", "train"]);
    [lost, spare] = leases[0]?.node === first.operator.address ? [first, second] : [second, first];
    await untilLogged(controller.taskId, COPIED, env);
    await stranded.ask(["run", stranded.path, ...MANAGED, "--detach", "--only", lost.operator.address]);
    await untilLogged((await stranded.ask(["show"])).controller.taskId, COPIED, stranded.env);
    command.child.kill("SIGKILL");
    await command.ended;
    await lose(lost);
    await untilControllerEnds();
    const after = await funds();
    const other = await otherMachine(consumer);
    const to = join(other.DEKUPER_STATE ?? "", "got");
    await ask(["fetch", "train", "--to", to], other);
    assert.equal(await readFile(join(to, "output", "weights"), "utf8"), undisturbed);
    assert.match(await readFile(join(to, "log"), "utf8"), /begins at step [1-9]/);
    const [run, ...others] = await ask<Shown[]>(["list"], other);
    assert.deepEqual(
      [run?.end?.kind, run?.leases[0]?.node, others],
      ["succeeded", spare.operator.address, []],
    );
    const fallen = before - after;
    assert.ok(fallen <= BigInt(planned.total), `${fallen} is more than the plan's ${planned.total}`);
    assert.equal(fallen, BigInt(run?.cost ?? 0), "all that was not used is back");
    const allowances = await ask<{ isClosed: boolean; left: string }[]>(
      ["allowance", "list", "--all"],
      other,
    );
    assert.partialDeepStrictEqual(allowances, [{ isClosed: true, left: "0" }]);
  });

  it("leaves its checkpoint with the controller if it finds no other, and --resume takes it from there", async () => {
    const { path, folder, env, ask, when, weightsIn } = stranded;
    await when("the search", ({ phase }) => phase === "replacing");
    await ask(["stop", "stranded"]);
    await stranded.untilControllerEnds();
    const flags = ["--resume", "--yes", "--only", spare.operator.address, "--to", join(folder, "got")];
    const resumed = start("dekuper", ["run", path, ...flags], env);
    assert.equal(await resumed.ended, 0, resumed.stderr());
    assert.match(resumed.stdout(), /begins at step [1-9]/);
    assert.equal(await weightsIn("got"), undisturbed);
  });
});

describe("a managed run whose controller is lost", () => {
  it("goes on, and the user's next command takes it over and says so", async () => {
    const { path, folder, env, ask, when, funds, weightsIn } = await user("orphan", { env: { HOLD: "1" } });
    const before = await funds();
    await ask(["run", path, ...MANAGED, "--detach", "--to", join(folder, "got")]);
    await untilLogged("orphan", /step 10/, env);
    await lose(third);
    const list = start("dekuper", ["list"], env);
    assert.equal(await list.ended, 0);
    assert.match(
      list.stderr().replace(/\s+/g, " "),
      /The controller of orphan is gone\. This machine takes the run over/,
    );
    const { phase, controller, supervisor } = await ask(["show", "orphan"]);
    assert.deepEqual([phase, controller.isGone, typeof supervisor], ["running", true, "number"]);
    await start("dekuper", ["shell", "orphan", "--", "touch", "/tmp/go"], env).ended;
    const { cost } = await when("its end", (run) => run.phase === "ended" && run.supervisor === null);
    assert.equal(await weightsIn("got"), undisturbed);
    assert.equal(before - (await funds()), BigInt(cost));
  });
});
