import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { unless } from "../../test/lib/needs.ts";
import { root } from "../../test/lib/run-suite.ts";
import { MarketFixture } from "./market-fixture.ts";

const PACKAGE = join(root, "packages", "python");
const task = (command: string) =>
  JSON.stringify({
    template: "batch",
    command,
    resources: { memory: "64Mi", storage: "64Mi", duration: "10m" },
  });

describe("programs", () => {
  const market = new MarketFixture();
  market.attach();

  const python = (code: string): Promise<string> => market.user.python(code).output();

  it("read a run as a stream of events", async () => {
    const { stdout } = await market.run([
      "run",
      await market.write("a.yaml", task("echo grüß; exit 3")),
      "--yes",
      "--events",
    ]);
    const events = stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.deepEqual([events[0].event, events[0].name, events.at(-1).answer.exitCode], ["started", "a", 3]);
    assert.equal(events.flatMap(({ text }) => text ?? []).join(""), "grüß\n");
    assert.equal(events.findLast(({ event }) => event === "status").phase, "over");
  });

  it("run the example of the Python package", { skip: unless("python") }, async () => {
    await market.write("train.sh", 'echo "$2 steps at $LR"');
    await market.write("train.task.yaml", task("sh train.sh").replace("{", '{"inputs":["train.sh"],'));
    const [, example = ""] =
      /```python\n(.*?)```/s.exec(readFileSync(join(PACKAGE, "README.md"), "utf8")) ?? [];
    assert.match(
      await python(example.replaceAll("train.py", "train.sh")),
      /^Test GPUs\n3 steps at 3e-4\nSuccess .*result\/output\n$/,
    );
  });

  it("sweep from Python, and stop a run when the program ends", { skip: unless("python") }, async () => {
    await market.write("swept.yaml", task("echo $LR > /output/lr"));
    await market.write("bound.yaml", task("sleep 600"));
    const code = `import dekuper
for trial in dekuper.sweep("swept.yaml", {"LR": [0.1, 0.2]}, to="trials"):
    print(trial.wait()["end"]["kind"], open(f"trials/{trial.name}/output/lr").read(), end="")
dekuper.run("bound.yaml", stop_on_exit=True)`;
    assert.equal(await python(code), "succeeded 0.1\nsucceeded 0.2\n");
    assert.notEqual((await market.listed("bound")).state, "running");
  });

  it("pass any value of a sweep as it is, and run a list of commands", {
    skip: unless("python"),
  }, async () => {
    await market.write("exact.yaml", task('printf %s "$V" > /output/v'));
    await market.write("listed.yaml", task("false"));
    const code = `import dekuper
for trial in dekuper.sweep("exact.yaml", {"V": ['a,"b" (', [1, "x"], "1..3"]}, to="exact"):
    trial.wait()
    print(open(f"exact/{trial.name}/output/v").read())
dekuper.run_commands(["exit 3", ["echo", "a b"]], "listed.yaml", max_parallel=1, to="listed")
try:
    dekuper.find_group("listed").wait()
except dekuper.DekuperError as error:
    print(str(error).split(".")[0], error.details["best"], open("listed/listed-2/log").read())`;
    assert.equal(
      await python(code),
      'a,"b" (\n[1,"x"]\n1..3\nlisted: These trials have not succeeded: listed-1 None a b\n\n',
    );
  });

  it("give a task file arguments of any type, plan a sweep, and read, verify and delete a run", {
    skip: unless("python"),
  }, async () => {
    await market.write(
      "shown.yaml",
      task("echo step 1 loss 2.5; echo step 2 loss nan; printf >/output/got '%s|' \"$V\""),
    );
    const code = `import dekuper, pathlib
args = ["a b", 0.5, [1, "x"], pathlib.Path("p")]
run = dekuper.run("shown.yaml", args, env={"V": {"a": None}}, stop_on_exit=True)
print(open(run.fetch_files("g*", to="picked")["path"] + "/got").read(), run.curves())
values = {"model.head": [{"sizes": [1, 2], "act": "a b"}, None]}
print(*(trial["model.head"] for trial in dekuper.plan("shown.yaml", ["seed=1"], values=values)["trials"]))
print(dekuper.verify(run.fetch()["outputPath"])["isVerified"], dekuper.gpus(), dekuper.list_runs()[0]["name"])
print(run.delete()["deleted"][0]["name"])`;
    assert.equal(
      await python(code),
      `{"a":null}|a b|0.5|[1,"x"]|p| {'loss': {1.0: 2.5, 2.0: nan}}\n{sizes:[1,2],act:"a b"} null\nTrue [] shown\nshown\n`,
    );
  });

  it("repeat a run with its arguments, and compare the two", { skip: unless("python") }, async () => {
    await market.newConsumer();
    await market.write("first.yaml", task("echo step 1 loss"));
    const code = `import dekuper
first = dekuper.run("first.yaml", [0.5])
first.wait()
second = dekuper.repeat(first, name="second")
second.wait()
print(dekuper.compare(first, second)["metrics"], [run["name"] for run in dekuper.list_runs(name="sec*")])`;
    assert.equal(await python(code), "[{'name': 'loss', 'values': [0.5, 0.5]}] ['second']\n");
  });

  it("stop the attached runs of a cancelled CI job, and no others", { skip: unless("python") }, async () => {
    for (const name of ["attached", "detached"]) await market.write(`${name}.yaml`, task("sleep 600"));
    const job = market.user.with({ env: { CI: "true" } }).python(`import dekuper
dekuper.run("detached.yaml", detach=True)
run = dekuper.run("attached.yaml")
print("launched", flush=True)
run.wait()`);
    await job.until(/^launched$/m);
    job.child.kill("SIGTERM");
    assert.equal(await job.ended, 143);
    assert.notEqual((await market.listed("attached")).state, "running");
    assert.equal((await market.listed("detached")).state, "running");
    await market.run(["stop", "detached", "--now"]);
  });

  it("name a run, wait with a time limit, and read its last metrics", {
    skip: unless("python"),
  }, async () => {
    await market.write(
      "scored.yaml",
      task("echo step 1 loss 0.5 acc 0.25; echo step 2 loss nan acc 0.75; sleep 600"),
    );
    const code = `import dekuper
run = dekuper.run("scored.yaml", name="trial-7")
next(piece for piece in run.follow() if "0.75" in piece.text)
try:
    run.wait(timeout=1)
except dekuper.DekuperError as error:
    print(error.code, dekuper.find("trial-7").show()["phase"], run.metrics(), run.metrics("acc"), len(run.stats()))
run.stop(now=True)`;
    assert.equal(await python(code), "TIMED_OUT running {'loss': nan} {'acc': 0.75} 1\n");
  });

  it("stop a run from Python, and get errors with their codes", { skip: unless("python") }, async () => {
    await market.write("long.yaml", task("echo begun; sleep 600"));
    const code = `import dekuper
next(dekuper.run("long.yaml").follow())
run = dekuper.find("long")
run.stop()
print(run.fetch(check=False)["outcome"])
try:
    dekuper.plan("--missing.yaml")
except dekuper.DekuperError as error:
    print(error.code)`;
    assert.equal(await python(code), "Stopped\nTASK_FILE_MISSING\n");
  });
});
