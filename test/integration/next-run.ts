import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { globSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { identify } from "../../cli/src/base/processes.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import type { TestMarket } from "../kit/market.ts";
import type { Env } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { filesWith } from "../lib/leftovers.ts";
import { root } from "../lib/run-suite.ts";

const USUAL = { name: "loop", template: "batch", cpu: 1, memory: "64Mi", storage: "128Mi", duration: "20m" };

/** Makes a project of a new account, in a folder that is called the same for each. */
async function aProject(network: TestMarket) {
  const own = await network.consumer();
  const cwd = join(own.user.stateDir, "project");
  mkdirSync(cwd);
  const write = (name: string, content: string | Buffer) => writeFileSync(join(cwd, name), content);
  const user = own.user.with({ project: cwd, env: { XDG_RUNTIME_DIR: own.user.stateDir } });
  /** Starts a command in a process of its own. */
  const start = (args: readonly string[], env: Env) =>
    user.program(process.execPath, [user.command, "--yes", ...args], { env });
  const dekuper = async (args: readonly string[], exitCode = 0) => {
    const command = user.start("--yes", ...args);
    return { text: await command.output(exitCode), notes: command.stderr() };
  };
  const json = async (args: readonly string[], exitCode = 0) =>
    JSON.parse((await dekuper([...args, "--json"], exitCode)).text);
  const run = async (task: object, flags: readonly string[] = [], exitCode = 0) => {
    write("task.yaml", JSON.stringify({ ...USUAL, ...task }));
    const result = await json(["run", "task.yaml", "--wait", ...flags], exitCode);
    return { ...result, log: readFileSync(result.logPath, "utf8") };
  };
  return { own, cwd, write, start, dekuper, json, run };
}

const only = ({ operator }: LocalProvider) => ["--only", operator.address];

/** The project's next run: what it need not send, what it finds, and the machine that waits for it. */
export function testNextRun(network: TestMarket, first: LocalProvider, second: LocalProvider): void {
  it("keeps inputs, caches and a volume for the project alone, and moves only the volume to another provider", async () => {
    const { own, cwd, write, dekuper, json, run } = await aProject(network);
    write("data.bin", randomBytes(24 * 2 ** 20));
    const script = `cat /data/runs ~/.cache/pip/wheel ~/.cache/huggingface/hub/model ~/.cache/huggingface/token 2>/dev/null
      echo "run $1" >> /data/runs; echo wheel > ~/.cache/pip/wheel; echo model > ~/.cache/huggingface/hub/model
      echo token > ~/.cache/huggingface/token; wc -c < data.bin`;
    const task = { inputs: ["data.bin", "job.sh"], volumes: { "my-secret-data": "/data" } };
    const runAt = async (provider: LocalProvider, word: string) => {
      write("job.sh", `${script} # ${word}\n`);
      return (await run({ ...task, command: `sh job.sh ${word}` }, only(provider))).log;
    };
    assert.equal(await runAt(first, "one"), "25165824\n");
    const parts = join(first.nodeDir ?? "", "state", "blobs", "parts");
    const large = () =>
      readdirSync(parts).filter(
        (name) => statSync(join(parts, name), { throwIfNoEntry: false })?.size === 8 * 2 ** 20 + 81,
      );
    const before = large();
    assert.match(
      (await dekuper(["plan", "task.yaml", "--verbose", ...only(first)])).text,
      /^reuses +2\d(\.\d)? MiB that /m,
    );
    assert.equal(await runAt(first, "two"), "run one\nwheel\nmodel\n25165824\n");
    assert.deepEqual([before.length >= 3, large()], [true, before]);
    assert.equal(await runAt(second, "three"), "run one\nrun two\n25165824\n");
    assert.match(await runAt(first, "four"), /^run one\nrun two\nrun three\nwheel\n/);
    const salts = (await own.session.runs.all()).map(({ spec }) => spec.salt);
    assert.equal(new Set(salts).size, 4);
    assert.deepEqual(await filesWith(first.nodeDir ?? "", "my-secret-data"), []);

    const stranger = await aProject(network);
    const looks = { volumes: task.volumes, command: "ls /data ~/.cache/pip/" };
    assert.doesNotMatch((await stranger.run(looks, only(first))).log, /runs|wheel/);

    const listed = async () =>
      (await json(["volume", "list"])).volumes.map(
        ({ name, isOutdated }: never) => `${name}${isOutdated ? " old" : ""}`,
      );
    assert.deepEqual(
      (await listed()).filter((name: string) => name.startsWith("my")),
      ["my-secret-data", "my-secret-data old"],
    );
    await dekuper(["volume", "remove", "my-secret-data", "cache:"]);
    assert.deepEqual(await listed(), []);
    rmSync(join(cwd, "data.bin"));
  });
}

export function testKeptMachine(network: TestMarket, provider: LocalProvider): void {
  it("keeps its machine after a failure, and the next runs start there without an order", async () => {
    const { own, cwd, write, dekuper, json, run } = await aProject(network);
    const task = {
      inputs: ["."],
      // Only the agent can see that this reads needs.txt. It measures the folders during the sleep.
      setup: "cat need*.txt >> /tmp/set-up; mkdir -p built; sleep 1",
      command: "sh job.sh",
    };
    const flags = ["--keep", "30m", ...only(provider)];
    write("needs.txt", "torch\n");
    write("old.md", "");
    write("job.sh", "echo first; echo 1 > /output/one; echo 1 > state; hostname -i > /tmp/pod; exit 3\n");
    const one = await run(task, flags, 3);
    assert.ok(one.machineKeptUntil > Date.now() / 1000);
    assert.match((await dekuper(["list"])).text, /^loop .* kept /m);
    assert.equal((await dekuper(["shell", "loop", "--", "cat", "/output/one"])).text, "1\n");

    rmSync(join(cwd, "old.md"));
    write("job.sh", "echo second $ATTEMPT; ls . /output; cat /tmp/set-up; echo 2 > /output/two\n");
    const two = await run(task, flags);
    assert.deepEqual([two.taskId, two.round], [one.taskId, 2]);
    const skipped =
      "dekuper: The setup is skipped, because it was not seen to use the changed job.sh, old.md. --rebuild repeats it.\n";
    assert.equal(two.log, `${skipped}second 1\n.:\nbuilt\njob.sh\nneeds.txt\nstate\n\n/output:\ntorch\n`);
    assert.deepEqual(
      two.files.map(({ path }: never) => path),
      ["two"],
    );
    assert.equal(readFileSync(one.logPath, "utf8"), "first\n");

    assert.match(
      (await dekuper(["plan", "task.yaml", ...flags])).text,
      /needs no new order: it uses the machine/,
    );
    assert.match((await dekuper(["show"])).text, /^state +kept\..*has cost 0\.0*[1-9]\d* dUSD so far/ms);
    assert.match((await dekuper(["volume", "remove", "cache:"], 1)).notes, /uses the volume/);
    assert.match((await dekuper(["run", "task.yaml", "--keep", "soon"], 2)).notes, /--keep: got soon/);

    write("needs.txt", "peft\n");
    write("job.sh", "cat /tmp/set-up\n");
    const three = await run(task, only(provider));
    const repeated = "dekuper: The setup runs again, because needs.txt has changed.\n";
    assert.deepEqual(
      [three.taskId, three.log, three.machineKeptUntil],
      [one.taskId, `${repeated}torch\npeft\n`, undefined],
    );
    await until("the lease is over", async () => (await own.session.market.lease(one.taskId)) === undefined);
    assert.deepEqual(
      (await json(["list"])).map(({ state }: never) => state),
      ["completed"],
    );
    assert.match((await dekuper(["cp", "loop:job.sh", "copy"], 1)).notes, /has saved no job\.sh/);
  });

  it("offers --resume after a time limit on a kept machine, and continues from the checkpoint", async () => {
    const { write, dekuper, run } = await aProject(network);
    const task = { inputs: ["job.sh"], command: "sh job.sh" };
    write("job.sh", "true\n");
    const flags = ["--keep", "30m", ...only(provider)];
    await run(task, flags);
    write("job.sh", "cat $CHECKPOINT_DIR/step || { echo 7 > $CHECKPOINT_DIR/step; sleep 600; }\n");
    const offer = /^next:[^$]*?dekuper run task\.yaml --resume/m;
    assert.match((await dekuper(["run", "task.yaml", "--duration", "8s", ...flags], 143)).text, offer);
    assert.match((await dekuper(["show", "loop"])).text, offer);
    assert.equal((await run(task, ["--resume", ...only(provider)])).log, "7\n");
  });

  it("resumes a stopped run with what earlier runs on its machine wrote", async () => {
    const { write, dekuper, json, run } = await aProject(network);
    const task = { inputs: ["job.sh"], command: "sh job.sh" };
    const flags = ["--keep", "30m", ...only(provider)];
    write("job.sh", "mkdir out; echo trained > out/model; ln -s model out/last\n");
    await run(task, flags);
    write("job.sh", "cat out/last\n");
    await run(task, flags);
    write("job.sh", "trap 'exit 0' TERM; echo more > out/notes; echo begun; sleep 600 & wait\n");
    await dekuper(["run", "task.yaml", "--detach", ...flags]);
    await until("it has begun", async () => /begun/.test((await dekuper(["logs", "loop"])).text));
    await dekuper(["stop", "loop"]);
    await until("its result is here", async () => (await json(["show", "loop"])).follower === null);
    const { exitCode } = (await json(["show", "loop"])).status.result.statement;
    const { files, skipped } = await json(["fetch", "loop"], Math.max(1, exitCode));
    assert.deepEqual([files, skipped], [[{ path: "out/notes", size: 5 }], []]);
    write("job.sh", "cat out/last out/notes\n");
    assert.equal((await run(task, ["--resume", ...only(provider)])).log, "trained\nmore\n");
  });

  it("runs the next tasks in a standby, also with Ctrl-C, and leaves no process when the machine is gone", async (t) => {
    const { isBundleFresh } = await import(join(root, "cli", "bin", "launcher", "bundle-stamp.mjs"));
    if (!isBundleFresh())
      return t.skip("a clone has a standby only with its bundle: run `node cli/bundle.mjs`");
    const { own, write, start, dekuper, json, run } = await aProject(network);
    const flags = ["--keep", "30m", ...only(provider)];
    const hasStandby = () =>
      globSync("dekuper-*/*-*", { cwd: own.user.stateDir }).some((name) => !name.includes("."));
    /** Starts a run that waits for the file `go`, and returns the process that supervises it. */
    const begin = async (WORD: string, ...more: string[]) => {
      await until("a standby listens", hasStandby);
      const command = start(["run", "task.yaml", "--env", "WORD", ...flags, ...more], { WORD });
      await command.until(new RegExp(`says ${WORD}`));
      const { supervisor } = await json(["show", "loop"]);
      // A command that gets no answer within a second runs alone.
      if (supervisor === command.child.pid) t.diagnostic(`${WORD} ran without the standby`);
      return { command, supervisor };
    };
    const go = () => dekuper(["shell", "loop", "--", "touch", "/output/go"]);
    write("job.sh", "true\n");
    const { taskId } = await run({ inputs: ["job.sh"], command: "sh job.sh" }, flags);
    write(
      "job.sh",
      "trap 'exit 0' TERM; echo says $WORD; until [ -e /output/go ]; do sleep 0.2; done; exit 3\n",
    );

    const served = await begin("one");
    await go();
    assert.equal(await served.command.ended, 3);

    const interrupted = await begin("two");
    interrupted.command.child.kill("SIGINT");
    assert.equal(await interrupted.command.ended, 130);
    assert.match(interrupted.command.stderr(), /keeps running in the background/);
    await until("the standby has left", () => !hasStandby());
    await go();

    const stopped = await begin("three", "--stop-on-exit");
    stopped.command.child.kill("SIGTERM");
    assert.equal(await stopped.command.ended, 130);
    const runs = [served, interrupted, stopped];
    assert.ok(runs.some(({ command, supervisor }) => supervisor !== command.child.pid));
    await until(
      "all have ended",
      () => !hasStandby() && runs.every(({ supervisor }) => !identify(supervisor)),
    );
    const [last, ...others] = await json(["list"]);
    assert.deepEqual([last.id, last.isActive, last.earlier.length, others], [`${taskId}-4`, false, 3, []]);
  });

  it("releases a kept machine that its next run does not fit", async () => {
    const { own, run } = await aProject(network);
    const one = await run({ command: "true", keep: "30m" }, only(provider));
    const two = await run({ command: "true", keep: "30m", memory: "128Mi" }, [
      "--keep",
      "0",
      ...only(provider),
    ]);
    assert.deepEqual([two.taskId === one.taskId, two.machineKeptUntil], [false, undefined]);
    assert.equal(await own.session.market.lease(one.taskId), undefined);
  });
}
