/** What the command says before it hires, and after a run that did not finish. */

import assert from "node:assert/strict";
import { mkdir, readFile } from "node:fs/promises";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { acceptStrangers } from "../../../../test/kit/consent.ts";
import { askHere, startHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

/** 20 hours cost 1 dUSD. */
const lasting = (duration: string) => ({ resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration } });
const SHORT = /Your balance ends before the run does: it lasts for (19h 5\dm|20h)\. Add 0\.5\d dUSD/;

interface Told {
  readonly command: string;
  readonly warnings: readonly { readonly kind: string }[];
  readonly shortfall: { readonly lastsSeconds: number; readonly othersPerHour: string } | null;
}

describe("before the hire", () => {
  market.attach({ deposit: 1, slots: 1 });

  it("shows the command with the arguments that an earlier run has saved", async () => {
    await market.write("job.sh", "true");
    await market.write(
      "job.task.yaml",
      "template: batch\ncommand: sh job.sh --lr 3\nresources: { duration: 1m, storage: 3Gi }\n",
    );
    const { stdout } = await market.run(["plan", "job.sh", "--verbose"]);
    assert.match(stdout, /^command +sh job\.sh --lr 3$/m);
    assert.match(stdout, /^output +up to 3\.0 GiB \(output\.maxSize\)$/m);
    assert.match(
      (await market.run(["run", "job.sh"])).stderr,
      /^command +sh job\.sh --lr 3$.*^Launching on /ms,
    );
  });

  it("prints a plan's warnings once next to JSON, also for a sweep", async () => {
    await market.write("job.sub.sh", "#SBATCH -t 5\necho $lr");
    const file = await market.task("block", "sh job.sub.sh\necho finished\n", { inputs: "job.sub.sh" });
    for (const args of [["plan"], ["run"], ["run", "--sweep", "lr=1"]]) {
      const { stderr, json } = await market.run([...args, file, "--json"]);
      assert.equal(stderr.match(/^warning: job\.sub\.sh is written for Slurm/gm)?.length, 1, stderr);
      assert.equal(json<Told>().command, "sh job.sub.sh\necho finished");
      assert.deepEqual(
        json<Told>().warnings.map(({ kind }) => kind),
        ["slurm-script"],
      );
    }
  });

  it("says that the balance ends before the run does, however the run is ordered", async () => {
    await market.newConsumer(1);
    const file = await market.task("long", "true", lasting("30h"));
    assert.match((await market.run(["plan", file])).stdout, SHORT);
    for (const flag of ["--yes", "--json"]) {
      const { code, stderr } = await market.run(["run", file, flag]);
      assert.equal(code, 0, stderr);
      assert.equal(stderr.match(new RegExp(SHORT, "g"))?.length, 1, stderr);
    }
    const answers = [[/\[y\/N\] $/, "n\r"]] as const;
    const { seen } = await askHere(["run", file], { stateDir: market.stateDir, answers });
    assert.match(seen.replace(/\s+/g, " "), SHORT);
    for (const line of seen.split("\n")) assert.ok((line.split("\r").at(-1) ?? "").length <= 80, line);
  });

  it("counts all trials of a sweep", async () => {
    const file = await market.task("trial", "echo $lr", lasting("15h"));
    assert.equal((await market.run(["plan", file, "--json"])).json<Told>().shortfall, null);
    const { stderr } = await market.run(["run", file, "--sweep", "lr=1,2"]);
    assert.match(stderr, /^warning: Your balance ends before the 2 trials do\. Add 0\.5\d dUSD/m);
  });

  it("prices a whole sweep in a dry run", async () => {
    const file = await market.task("dry", "echo $lr", lasting("110m"));
    const { stdout } = await market.run(["run", file, "--sweep", "lr=1,2,3", "--dry-run"]);
    assert.match(stdout, /All 3 trials cost 0\.60 dUSD at most.*--sweep lr=1,2,3$/ms);
  });

  it("refuses a sweep over a value that nothing reads, even with --yes", async () => {
    await market.write("noise.sh", "echo step 1 loss 0.$$");
    const { code, stderr } = await market.run(["run", "noise.sh", "--sweep", "LR=1,2", "--yes"]);
    assert.notEqual(code, 0);
    assert.match(stderr.replace(/\s+/g, " "), /gets LR only in its environment.*--allow sweep-not-read/);
    assert.doesNotMatch((await market.run(["list", "--json"])).stdout, /noise/);
  });

  it("passes a swept value to a script's flag, and names no winner of a tie", async () => {
    await market.write("fit.sh", 'echo "$@"; echo step 1 loss 0.9; echo step 2 loss 0.3');
    const args = ["--sweep", "lr=1,2", "--", "--lr=$lr", "$HOME"];
    const { stdout, stderr } = await market.run(["run", "fit.sh", ...args]);
    assert.match(await readFile("fit-sweep/fit-2/log", "utf8"), /^--lr=2 \$HOME$/m);
    assert.doesNotMatch(stderr, /only in its environment/);
    assert.match(stderr, /All 2 trials cost/);
    assert.match(stdout, /No trial is the best: all have the same loss/);
    for (const command of ["show", "attach"])
      assert.partialDeepStrictEqual((await market.run([command, "fit", "--json"])).json(), {
        best: null,
        isTied: true,
      });
  });

  it("launches a script that reads a variable of this shell only once that is passed", async () => {
    await market.write("seeded.sh", `echo seed \${EXP_SEED:-0}`);
    const run = (...flags: string[]) => market.run(["run", "seeded.sh", ...flags], { EXP_SEED: "7" });
    assert.match((await run()).stderr.replace(/\s+/g, " "), /`--env EXP_SEED`.*--allow env-not-passed/);
    assert.match((await run("--env", "EXP_SEED")).stdout, /^seed 7$/m);
  });

  it("gives a mended sweep a fresh folder, and continues it there", async () => {
    const sweep = () => market.run(["run", "mend.sh", "--sweep", "lr=1"]);
    await market.write("mend.sh", "exit 3$lr");
    await sweep();
    await market.write("mend.sh", "echo mended $lr");
    assert.match((await sweep()).stderr, /mend-sweep-2/);
    assert.match(await readFile("mend-sweep-2/mend-1/log", "utf8"), /mended/);
    assert.doesNotMatch((await sweep()).stderr, /mend-sweep-3|dUSD|error/);
  });

  it("says afterwards how to get a script that is not uploaded, or a missing module", async () => {
    await market.write("lost.py", "");
    const unsent = await market.run(["run", await market.task("unsent", "sh lost.py")]);
    assert.match(unsent.stdout, /did not find lost\.py, which you have.*--input lost\.py$/ms);
    const file = await market.task("lost", `echo "ModuleNotFoundError: No module named 'timm'"; false`);
    const { stdout } = await market.run(["run", file]);
    assert.match(stdout, /^cause +Python lacks timm\./m);
    assert.match(stdout, /^next: dekuper run \S+ --with timm$/m);
    const shown = await market.run(["show", "lost", "--json"]);
    assert.equal(shown.json<{ advice: { cause: string } }>().advice.cause, "Python lacks timm.");
  });

  it("replaces a run that fills the only provider, and does not count it against the balance", async () => {
    {
      await using first = market.start([
        "run",
        await market.task("full", "echo begun; sleep 600", lasting("15h")),
      ]);
      await first.until(/^begun$/m);
    }
    const file = await market.task("full", "echo second", lasting("15h"));
    const { code, stdout, stderr } = await market.run(["run", file, "--replace"]);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^second$/m);
    assert.doesNotMatch(stderr, /balance/);
  });
});

describe("a run that waits for the only provider", () => {
  market.attach({ slots: 1 });

  it("orders nothing if another machine has started the name while --wait waited", async () => {
    const network = await readFile("network.json", "utf8");
    const laptop = {
      stateDir: acceptStrangers(scratchFolder({ "network.json": network }), market.market.network),
    };
    await using blocker = market.start(["run", await market.task("blocker", "echo begun; sleep 600")]);
    await blocker.until(/^begun$/m);
    const file = await market.task("late", "echo begun; sleep 600", { rate: "0.06" });
    await using waiting = market.start(["run", file, "--wait"]);
    await waiting.until(/waiting for a free provider/);
    await market.addNode("Dear GPUs", 90_000n);
    await using other = startHere(["run", await market.task("late", "echo begun; sleep 600")], laptop);
    await other.until(/^begun$/m);
    await market.run(["stop", "blocker"]);
    await waiting.until(/late was started elsewhere in the meantime.*RUN_EXISTS/s);
    assert.equal((await market.run(["stop", "late"])).code, 0);
  });
});

describe("beside another run, and after one that did not finish", () => {
  market.attach();

  it("counts the account's other runs, and `show` says who stopped one with --now", async () => {
    await market.newConsumer(1);
    {
      await using first = market.start([
        "run",
        await market.task("other", "echo begun; sleep 600", lasting("15h")),
      ]);
      await first.until(/^begun$/m);
    }
    const file = await market.task("next", "true", lasting("15h"));
    const { shortfall } = (await market.run(["plan", file, "--json"])).json<Told>();
    assert.equal(shortfall?.othersPerHour, "50000");
    assert.equal(Math.round((shortfall?.lastsSeconds ?? 0) / 3600), 10);
    await market.run(["stop", "other", "--now"]);
    assert.match((await market.run(["show", "other"])).stdout, /^state +stopp/m);
    assert.partialDeepStrictEqual((await market.run(["show", "other", "--json"])).json().ended, {
      by: "command",
    });
    const again = await market.run(["run", await market.task("other", "true")]);
    assert.equal(again.code, 0, again.stderr);
  });

  it("offers --resume in `run` and `show`, and goes on only in the same project", async () => {
    const script =
      "[ -e /output/step ] && exec echo continued; echo 1 | tee /output/step > $CHECKPOINT_DIR/step; exit 3";
    const file = await market.task("steps", script);
    const first = await market.run(["run", "steps.yaml"]);
    assert.match(first.stdout, /^ +dekuper run steps\.yaml --resume --keep 15m$/m);
    assert.match(
      (await market.run(["show", "steps"])).stdout,
      /^ +dekuper run steps\.yaml --resume --keep 15m$/m,
    );

    await mkdir("elsewhere");
    const foreign = await market.task("steps", script, {}, "elsewhere/steps.yaml");
    assert.match((await market.run(["plan", foreign, "--resume"])).stdout, /^resume +from the beginning/m);

    assert.match(
      (await market.run(["plan", file])).stdout,
      /^note: This starts from the beginning\. With --resume/m,
    );
    const second = await market.run(["run", file, "--resume"]);
    assert.equal(second.code, 0, second.stderr);
    assert.match(second.stderr, /^resume +from .* run 0x/m);
    assert.match(second.stdout, /^continued$/m);
    assert.doesNotMatch(second.stdout, /--resume/);
  });

  it("does not offer --resume if the provider's copy of the output has no file", async () => {
    const script = "head -c 2000000 /dev/zero > model; sleep 1; exit 3";
    const file = await market.task("fileless", script, { output: { maxSize: "1Mi" } });
    const ran = await market.run(["run", file]);
    assert.match(ran.stdout, /exit code 3/);
    for (const { stdout } of [ran, await market.run(["show", "fileless"]), await market.run(["plan", file])])
      assert.doesNotMatch(stdout, /--resume/);
  });

  it("names the flag whose value it cannot read", async () => {
    const file = await market.task("units", "true");
    const errorOf = async (...flag: string[]) => (await market.run(["run", file, ...flag])).stderr;
    assert.match(await errorOf("--duration", "30"), /--duration: got "30", expected a unit: 30s, 30m or 30h/);
    assert.match(await errorOf("--gpu", "2x H100 or 4x A100"), /--gpu: got "2x H100 or 4x A100", expected/);
  });
});
