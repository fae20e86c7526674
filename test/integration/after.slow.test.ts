/** Commands that build on each other's files. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { loseProvider } from "../kit/faults.ts";
import { jsonHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD, type TaskFields } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";
import { logOf } from "./sdk-user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 3, unendorsed: [2] });
after(() => network[Symbol.asyncDispose]());

const [FIRST, SECOND, STRANGER] = [0, 1, 2].map(
  (index) => network.provider(index).operator.address,
) as string[] as [string, string, string];

/** Returns all that a command prints, on one line. */
async function said(user: User, args: readonly string[], exitCode = 0): Promise<string> {
  const program = user.start("--yes", ...args);
  await program.output(exitCode);
  return (program.stderr() + program.stdout()).replace(/\s+/g, " ");
}

/** Runs a task with the whole project as its input. Its result goes to the folder NAME. */
const step = (user: User, name: string, command: string, fields: TaskFields = {}, ...flags: string[]) =>
  said(user, [
    "run",
    user.task(name, command, { inputs: ["."], ...fields }),
    "--wait",
    "--to",
    name,
    ...flags,
  ]);

const resultOf = (user: User, name: string): string[] =>
  readdirSync(user.path(name, "output"), { recursive: true, withFileTypes: true })
    .flatMap((entry) => (entry.isDirectory() ? [] : entry.name))
    .sort();

interface Shown {
  readonly phase: string;
  readonly leases: readonly unknown[];
  readonly end?: { readonly kind: string; readonly words: string };
}
const untilEnded = (user: User, name: string) =>
  until(`the end of ${name}`, async () => {
    const shown = await jsonHere<Shown>(user, "show", name);
    return shown.phase === "ended" ? shown : undefined;
  });

describe("a run after another", { concurrency: 2 }, () => {
  it("prepares, trains and samples in three commands, and the plan offers each flag", async () => {
    const { user } = await network.consumer();
    user.write({
      ".gitignore": "*.bin\nout/\n",
      "data/text/input.txt": "to be",
      "data/text/prepare.sh":
        "tr a-z A-Z <data/text/input.txt >data/text/train.bin; echo letters >data/text/meta.bin",
      "train.sh": "mkdir out; echo \"model of $(cat 'data/text/train.bin')\" >out/ckpt.pt",
      "sample.sh": "echo sampled $(cat out/ckpt.pt data/text/meta.bin)",
    });
    await user.shell("git init -q").output();
    const small = ["--cpu", "1", "--memory", "64Mi", "--storage", "64Mi"];
    await user.run("run", "--wait", ...small, "data/text/prepare.sh");
    assert.match(
      await said(user, ["plan", ...small, "train.sh"]),
      /wrote data\/text\/train.bin, which this run does not get.*--after prepare/,
    );
    const trained = await said(user, [
      "run",
      "--wait",
      ...small,
      "--after",
      "prepare",
      "--to",
      "trained",
      "train.sh",
    ]);
    assert.match(trained, /prepare \(0x\w+\), with 2 files/);
    assert.deepEqual(resultOf(user, "trained"), ["ckpt.pt"]);
    assert.match(
      await said(
        user,
        ["plan", "sample.sh", "--after", "train", "--managed", "--budget", "9", "--controller", FIRST],
        2,
      ),
      /managed run cannot start after/,
    );
    await user.shell("mkdir out; echo stale >out/ckpt.pt; touch -d 2020-01-01 out/ckpt.pt").output();
    const sample = ["sample.sh", "--", "--out_dir=out", "out/ckpt.pt"];
    assert.match(
      await said(user, ["plan", ...small, ...sample]),
      /newer out\/ckpt.pt, but this run gets your local version.*--after train/,
    );
    const sampled = await said(user, ["run", "--wait", ...small, "--after", "train", ...sample]);
    assert.match(sampled, /sampled model of TO BE letters/);
    assert.match(sampled, /replaces your older out\/ckpt.pt/);
    assert.doesNotMatch(sampled, /does not get|gets only/);
  });

  it("gets deletions, /output and each worker's files, under newer edits and its own setup", async () => {
    const { user } = await network.consumer();
    user.write({ raw: "raw", edited: "old", same: "old" });
    const first = `rm raw; for f in edited same temp /output/kept /output/temp skip.me; do echo one >$f; done
      echo rank$NODE_RANK | tee own >shard$NODE_RANK; ln -s /output/kept link`;
    await step(user, "one", first, {
      workers: 2,
      setup: "mkdir built; echo stale >built/lib",
      output: { exclude: ["skip.me"] },
    });
    user.write({ edited: "mine\n", same: "old" });
    const second =
      "echo two $NODE_RANK $(cat own shard0 shard1 built/lib); rm temp /output/temp; [ $NODE_RANK = 1 ] || touch new";
    const two = await step(user, "two", second, {
      after: "one",
      workers: 2,
      setup: "mkdir built; echo fresh >built/lib",
    });
    assert.match(user.read("two/log"), /two 0 rank0 rank0 rank1 fresh/);
    assert.match(user.read("two/logs/worker-1.log"), /two 1 rank1 rank0 rank1 fresh/);
    assert.match(two, /Not inherited from one: skip.me/);
    assert.match(two, /newer edits replace the inherited edited\./);
    assert.deepEqual(resultOf(user, "two"), ["lib", "lib", "new"]);
    const look = "echo saw $(cat edited same link own; ls /output; ls raw temp new 2>/dev/null) end";
    assert.match(await step(user, "three", look, { after: "two" }), /saw mine one one rank0 kept new end/);
    assert.match(
      await step(user.otherMachine(), "four", look, { after: "three" }),
      /saw one one one rank0 kept new end/,
    );
  });

  it("waits unbilled in the background, and is ordered only after a success", async () => {
    const { user } = await network.consumer();
    const detach = (name: string, command: string, fields: TaskFields, to = name) =>
      user.run("run", user.task(name, command, fields), "--detach", "--wait", "--to", to);
    await detach("slow", `echo begun; ${HOLD}; echo late >/output/file`, {});
    await detach("failing", "cat /output/file; exit 1", { after: "slow" });
    await detach("failing", "cat /output/file; exit 1", { after: "slow" });
    await user
      .python(`import dekuper; dekuper.run("${user.task("never", "true")}", after="failing", detach=True)`)
      .output();
    const { phase, leases } = await jsonHere<Shown>(user, "show", "failing");
    assert.deepEqual([phase, leases], ["waiting", []]);
    await user.untilLogged("slow", /begun/);
    await user.release("slow");
    const never = await untilEnded(user, "never");
    assert.deepEqual([never.end?.kind, never.leases], ["not-ordered", []]);
    assert.match(never.end?.words ?? "", /failing .* did not succeed/);
    await untilEnded(user, "failing");
    assert.match(user.read("failing/log"), /^late$/m);
    assert.equal((await jsonHere<unknown[]>(user, "list")).length, 3);
    assert.match(await said(user, ["plan", "never.yaml", "--after", "failing"], 1), /did not succeed/);
  });

  it("works on a kept machine, in a sweep, and in a bare resume, which keeps the typed settings", async () => {
    const { user } = await network.consumer();
    user.write({ code: "" });
    await step(user, "data", "echo first | tee data >/output/data", { keep: "5m" });
    assert.match(
      await step(user, "warm", "echo got $(cat data /output/data)", { after: "data" }),
      /got first first/,
    );
    const orders = await jsonHere<{ taskId: string }[]>(user, "list");
    assert.equal(new Set(orders.map(({ taskId }) => taskId)).size, 1);
    await step(user, "trial", "echo $X $(cat data) >seen", { after: "data" }, "--sweep", "X=1,2");
    assert.equal(user.read("trial/trial-2/output/seen"), "2 first\n");
    const fit = "echo fit $LR $(cat data; ls /output) >>steps; rm -f /output/data; touch junk";
    await step(
      user,
      "fit",
      fit,
      {},
      "--after",
      "data",
      "--memory",
      "96Mi",
      "--exclude-output",
      "junk",
      "--env",
      "LR=0.5",
    );
    await user.run("run", user.task("data", "echo second >data", { inputs: ["."] }), "--wait");
    assert.match(await said(user, ["run", "fit.yaml", "--resume", "--wait", "--to", "again"]), /96Mi/);
    assert.equal(user.read("again/output/steps"), "fit 0.5 first data\nfit 0.5 first\n");
    assert.deepEqual(resultOf(user, "again"), ["steps"]);
  });

  it("is an option of the SDK, and an argument of Python's plan, run and sweep", async () => {
    const { user, session } = await network.consumer();
    await step(user, "base", "echo inherited >data");
    const file = user.task("reader", "cp data /output/copy; cat data");
    const options = { after: "base", wait: true, to: user.path("sdk") };
    assert.match(await logOf(await session.dekuper.run(user.path(file), options)), /^inherited$/m);
    const plan = await user
      .python(`import dekuper
base = dekuper.find("base")
try: dekuper.plan("${file}", after="nowhere")
except dekuper.DekuperError as error: print(error)
dekuper.run("${file}", after=base, to="single", wait=True).wait(0.2)
dekuper.sweep("${file}", {"X": [1]}, after=base, to="swept")[0].wait(0.2)`)
      .output();
    assert.match(plan, /nowhere/);
    for (const folder of ["single", "swept/reader-1"])
      assert.equal(user.read(`${folder}/output/copy`), "inherited\n");
  });

  it("keeps the earlier run's restrictions, and loads a stranger's files beside secrets only with consent", async () => {
    const { user } = await network.consumer();
    await step(user, "own", "touch file");
    const open = ["--trust", "anyone", "--never", FIRST, "--never", SECOND];
    await step(user, "open", "ls file", { after: "own" }, ...open);
    const between = user.task("between", "true", { after: "open" });
    assert.match(await said(user, ["run", between], 1), /No provider that you trust/);
    await step(user, "between", "true", { after: "open" }, "--only", FIRST);
    const file = user.task("secret", "true", {
      after: "between",
      env: { HF_TOKEN: `hf_${"a1B2".repeat(8)}` },
    });
    assert.match(
      await said(user, ["run", file, "--wait"], 1),
      /could have put code into the files of between/,
    );
  });
});

it("a waiting run is not ordered if the price has risen above the one that was shown", async () => {
  const { user } = await network.consumer();
  const config = join(network.provider(1).nodeDir, "node.yaml");
  const usual = readFileSync(config, "utf8");
  const file = user.task("thrifty", "true");
  const rate = async () =>
    (await jsonHere<{ ratePerHour: string }>(user, "plan", user.path(file), "--only", SECOND)).ratePerHour;
  const shown = await rate();
  await user.run("run", user.task("long", `echo begun; ${HOLD}`), "--detach", "--only", FIRST);
  await user.run("run", file, "--after", "long", "--detach", "--only", SECOND);
  try {
    writeFileSync(
      config,
      usual.replace(/(vCpuHour\W+)[\d.]+/, (_, field) => `${field}0.5`),
    );
    await until("the higher price", async () => (await rate()) !== shown);
    await user.untilLogged("long", /begun/);
    await user.release("long");
    const { end, leases } = await untilEnded(user, "thrifty");
    assert.deepEqual([end?.kind, leases], ["not-ordered", []]);
    assert.equal((await untilEnded(user, "long")).end?.kind, "succeeded");
  } finally {
    writeFileSync(config, usual);
  }
  await until("the usual price", async () => (await rate()) === shown);
});

it("a kept machine repeats the user's setup lines when what they have read changes", async () => {
  const { user } = await network.consumer();
  user.write({ "build.sh": "cat parts/* >built; echo >>builds", "parts/one.in": "1", "train.py": "" });
  const fields = { inputs: ["."], keep: "5m", setup: "sh build.sh" };
  const file = user.task("loop", "echo value $(cat built) build $(wc -l <builds)", fields);
  const run = (...flags: string[]) => said(user, ["run", file, ...flags]);
  assert.match(await run(), /value 1 build 1/);
  user.write({ "train.py": "edited" });
  assert.match(await run(), /setup is skipped.* changed train\.py\..*value 1 build 1/);
  user.write({ "parts/one.in": "2" });
  assert.match(await run(), /because parts\/one\.in has changed.*value 2 build 2/);
  user.write({ "parts/two.in": "3" });
  assert.match(await run(), /value 23 build 3/);
  assert.match(await run(), /inputs are unchanged.*value 23 build 3/);
  assert.match(await run("--rebuild"), /value 23 build 4/);
  user.write({ "build.sh": "mkdir built" });
  assert.match(await said(user, ["run", file], 1), /its own earlier files.*next: \S*dekuper\S* stop/);
  await user.run("stop", "loop");
});

it("a run moves with the user's copy of its inherited files once their provider is lost", async () => {
  const { user } = await network.consumer();
  user.write({ raw: "raw" });
  await step(
    user,
    "source",
    "rm raw; seq 400000 >big; echo work >both; echo out >/output/both",
    {},
    "--only",
    FIRST,
  );
  const look = "echo saw $(tail -n 1 big; cat both /output/both; ls raw mark 2>/dev/null) end; touch mark";
  const file = user.task("mover", `${look}; ${HOLD}`, { inputs: ["."], after: "source", budget: 1 });
  await user.run("run", file, "--detach", "--wait", "--only", SECOND, "--only", STRANGER);
  await user.untilLogged("mover", /saw 400000 work out end/);
  await loseProvider(network, network.provider(0));
  await user.run("move", "mover");
  await user.untilLogged("mover", /saw 400000 work out mark end/);
  await user.release("mover");
  assert.equal((await untilEnded(user, "mover")).end?.kind, "succeeded");
  user.write({ "source/output/big": "edited" });
  const plan = ["plan", file, "--only", SECOND]; // or else it inherits the lost provider as its only one
  assert.match(await said(user, plan), /Not inherited from source: big\..*--allow inherited-files-lost/);
  rmSync(user.path("source"), { recursive: true });
  assert.match(await said(user, plan, 1), /files of source .* are not available/);
});
