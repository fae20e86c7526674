import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();
const place = (name: string) => join(market.stateDir, name);
const read = (path: string) => readFile(place(path), "utf8");

/** Counts its runs in the working folder, /output and CHECKPOINT_DIR, and then fails. */
const COUNT = `for file in step /output/count $CHECKPOINT_DIR/step; do
  count=$(($(cat $file 2>/dev/null || echo 0) + 1)); echo $count > $file; printf "$count "
done; cat rate; echo changed > rate; exit 3`;

describe("dekuper run --resume", () => {
  market.attach();

  const task = (duration: string) =>
    market.task("count", COUNT, {
      inputs: ["rate"],
      resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration },
    });
  const resume = async (to: string) => market.run(["run", await task("2m"), "--resume", "--to", place(to)]);

  it("carries the work of a failing task from each run to the next", async (t) => {
    await t.test(
      "starts from the beginning if there is no earlier run, and is offered after a run that failed",
      async () => {
        await market.write("rate", "first\n");
        const { stdout, stderr } = await market.run([
          "run",
          await task("1m"),
          "--resume",
          "--to",
          place("a"),
        ]);
        assert.match(stdout + stderr, /from the beginning/);
        assert.match(stdout, /^1 1 1 first$/m);
        assert.match(stdout, /dekuper run .*--resume/);
      },
    );

    await t.test(
      "brings back checkpoint, working folder and /output, with another duration and into the same folder",
      async () => {
        const { stdout, stderr } = await resume("a");
        assert.match(stdout + stderr, /from the checkpoint and 3 saved files of run 0x/);
        assert.match(stdout, /^2 2 2 changed$/m);
        assert.deepEqual(
          [await read("a/output/step"), await read("a/earlier-1/log")],
          ["2\n", "1 1 1 first\n"],
        );
      },
    );

    await t.test("refuses to fetch the earlier run over the result of the later one", async () => {
      const [, earlier] = (await market.run(["list", "--json"])).json<{ taskId: string }[]>();
      const { code, stderr } = await market.run(["fetch", earlier?.taskId ?? "", "--to", place("a")]);
      assert.equal(code, 1);
      assert.match(stderr, /has the result of run 0x/);
    });

    await t.test(
      "lists a changed input in the plan and lets it win, with this machine's copies if the node has none",
      async () => {
        await market.write("rate", "second\n");
        await market.node.forget();
        const plan = await market.run(["run", await task("2m"), "--resume", "--dry-run"]);
        assert.match(plan.stdout, /^changed +rate\b/m);
        assert.match((await resume("b")).stdout, /^3 3 3 second$/m);
      },
    );

    await t.test("shows this machine's checkpoints, and clears them only when told to", async () => {
      type Listed = { copies: { id: string; state: string; hasCheckpoint: boolean }[] };
      const saved = async () =>
        (await market.run(["copies", "--json"])).json<Listed>().copies.filter((copy) => copy.hasCheckpoint);
      const copies = await saved();
      assert.deepEqual(
        copies.map(({ state }) => state),
        ["unfinished", "unfinished", "unfinished"],
      );
      const oldest = copies.at(-1)?.id.slice(0, 10) ?? "";
      const row = new RegExp(`^count +${oldest} +unfinished +[\\d.]+ \\w+$`, "m");
      assert.match((await market.run(["copies"])).stdout, row);
      assert.notEqual((await market.run(["copies", "clear", oldest])).code, 0);
      assert.match(
        (await market.run(["copies", "clear", oldest, "--yes"])).stdout,
        /with the checkpoint of count/,
      );
      assert.deepEqual(await saved(), copies.slice(0, -1));
    });

    await t.test("asks before it resumes without the checkpoint that the run had saved", async () => {
      await market.node.forget();
      for (const { id } of await market.list())
        await market.run(["copies", "clear", id.slice(0, 10), "--yes"]);
      const { code, stderr } = await resume("c");
      assert.equal(code, 1);
      assert.match(stderr.replace(/\s+/g, " "), /supply the checkpoint of run 0x.*--allow save-lost/);
      const allowed = await market.run([
        "run",
        await task("2m"),
        "--resume",
        "--allow",
        "save-lost",
        "--to",
        place("c"),
      ]);
      assert.match(allowed.stdout, /^4 4 1 /m);
    });
  });
});

describe("saved work of several runs", () => {
  market.attach();
  const script = 'echo "after $(cat $CHECKPOINT_DIR/n)"; [ $N ] && echo $N > $CHECKPOINT_DIR/n; exit 3';
  let results = 0;
  const run = async (...flags: string[]) => {
    const to = place(`result-${results++}`);
    const { stdout, stderr } = await market.run([
      "run",
      await market.task("t", script),
      "--to",
      to,
      ...flags,
    ]);
    return stderr + stdout;
  };

  it("is chosen among the runs of one name", async (t) => {
    await t.test("is taken from the newest run that has any, which is named with its age", async () => {
      for (const flags of [["--env", "N=1"], ["--env", "N=2"], []]) await run(...flags);
      const [empty, newest] = (await market.list()).map(({ id }) => id.slice(0, 10));
      const seen = (await run("--resume")).replace(/\s+/g, " ");
      assert.match(seen, new RegExp(`of run ${newest} .*, saved .*ago.* Run ${empty} is newer, .* after 2 `));
    });

    await t.test("is taken from the run that --resume names", async () => {
      const [, empty, , oldest] = (await market.list()).map(({ id }) => id.slice(0, 10));
      assert.match(await run("--resume", `${oldest}`), /^after 1$/m);
      assert.match(await run("--resume", `${empty}`), /^error: Run 0x\w+ saved nothing/m);
    });
  });

  it("is no input by run:// while a newer run of the name has no result", async () => {
    const make = async (command: string, ...flags: string[]) =>
      market.run(["run", await market.task("data", command), ...flags]);
    await make("echo old > /output/x");
    const user = await market.task("user", "true", { inputs: [{ from: "run://data", to: "data" }] });
    assert.equal((await market.run(["plan", user])).code, 0);
    await make("sleep 600", "--detach");
    const { code, stderr } = await market.run(["plan", user]);
    await market.run(["stop", "data"]);
    await market.untilPhase("data", "ended");
    assert.equal(code, 1);
    assert.match(stderr, /there is no result yet\.\nhint: +To take an older run's output, write its id/);
  });
});

describe("a result with files that did not fit", () => {
  market.attach();

  it("fails `run` and `fetch`, names the setting, and saves the rest", async () => {
    const script = "echo 1 > small; head -c 2000000 /dev/zero > model";
    const file = await market.task("large", script, { output: { maxSize: "1Mi" } });
    const ran = await market.run(["run", file, "--to", place("large")]);
    assert.equal(ran.code, 1);
    assert.match(ran.stdout, /model did not fit into output\.maxSize/);
    assert.equal(await read("large/output/small"), "1\n");
    const fetched = await market.run(["fetch", "large", "--json"]);
    const { outcome, problem } = fetched.json<{ outcome: string; problem: { code: string } }>();
    assert.deepEqual([fetched.code, outcome, problem.code], [1, "Success", "RESULT_INCOMPLETE"]);
    const next = await market.run(["run", await market.task("next", "true"), "--after", "large"]);
    assert.match(next.stderr.replace(/\s+/g, " "), /did not succeed, .* did not fit into output\.maxSize/);
  });
});
