import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

const SMALL = { template: "batch", resources: { cpu: 1, memory: "64Mi", storage: "256Mi", duration: "5m" } };
const TOKEN = `hf_${"a1B2c3D4e5".repeat(3)}`;

type Stored = Record<string, Record<string, string>>;

function git(user: User, line: string): string {
  const settings = ["-c", "user.name=Ada", "-c", "user.email=ada@example.org"];
  return execFileSync("git", [...settings, ...line.split(" ")], {
    cwd: user.project,
    encoding: "utf8",
  }).trim();
}

function commit(user: User, files: Record<string, string | Uint8Array>): string {
  user.write(files);
  for (const line of ["init -q -b main", "add -A", "commit -qm change"]) git(user, line);
  return git(user, "rev-parse HEAD");
}

const taskOf = (name: string, fields: object): string =>
  JSON.stringify({ name, ...SMALL, inputs: ["."], ...fields });

/** Returns the text of every file below a folder, and of those in its archives. */
function everythingIn(folder: string): string {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  const unzip =
    "import sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); [print(z.read(n)) for n in z.namelist()]";
  return files
    .map(({ parentPath, name }) => join(parentPath, name))
    .map((path) =>
      path.endsWith(".zip") ? execFileSync("python3", ["-c", unzip, path]) : readFileSync(path),
    )
    .join("\n");
}

describe("the record of a run", { concurrency: 2 }, () => {
  it("says what ran, and repeats it after the project has changed", async (t) => {
    const consumer = await network.consumer();
    const user = consumer.user.with({ env: { HF_TOKEN: TOKEN } });
    const script =
      'echo "step 1 loss $RATE"; echo "$RATE $(cat lib/*) $1 $(printf %s $HF_TOKEN | wc -c)" > model.txt';
    const id = commit(user, {
      "task.yaml": taskOf("fit", { command: "sh fit.sh --warmup" }),
      "fit.sh": script,
      "lib/a": `committed ${TOKEN}x`,
    });
    user.write({ "lib/a": "edited", "lib/b.py": "new" });
    const first = await user.json<{ id: string }>(
      ...["run", "task.yaml", "--env", "RATE=0.25", "--env", "HF_TOKEN", "--to", "first"],
    );
    const model = user.read("first/output/model.txt");

    await t.test("in show, on another machine too, and in the result folder", async () => {
      const shown = await user.run("show", "fit");
      for (const fact of [
        /command +sh fit.sh --warmup/,
        /RATE=0.25/,
        /HF_TOKEN=\(secret\)/,
        /lib\/a \(modified\)/,
      ])
        assert.match(shown, fact);
      assert.match(
        shown,
        new RegExp(`commit +${id.slice(0, 12)} on main, with uncommitted changes in 2 files`),
      );
      const { record } = await user.json("show", "fit");
      const { version, task, ...stored } = JSON.parse(user.read("first/record/run.json")) as Stored;
      assert.deepEqual(record, stored);
      assert.match(`${stored.uploads?.digest}`, /^0x[0-9a-f]{64}$/);
      assert.ok(stored.packages && stored.machine?.cpu && stored.imageDigest);
      const elsewhere = await user.otherMachine().json<{ record: Stored }>("show", "fit");
      for (const field of ["command", "env", "git", "uploads", "packages"])
        assert.deepEqual(elsewhere.record[field], stored[field], field);
      assert.match(user.read("first/record/changes.diff"), /^-committed .*\n(.*\n)?\+edited/m);
      assert.equal(git(user, "status --porcelain -- first"), "");
      await user.run("verify", "first", "--strict");
    });

    await t.test("without its secret, or one that an edit has removed", () => {
      assert.ok(!everythingIn(user.path("first")).includes(TOKEN));
      assert.ok(!everythingIn(join(user.stateDir, "runs")).includes(TOKEN));
    });

    await t.test("with the same bytes, by its name", async () => {
      rmSync(user.path("lib/b.py"));
      commit(user, { "fit.sh": "exit 1", "lib/a": "later", "lib/c": "later", "task.yaml": "nonsense" });
      assert.match(await consumer.user.start("repeat", "fit", "--yes").said(1), /HF_TOKEN/);
      await user.run("repeat", "fit", "--to", "second");
      assert.equal(user.read("second/output/model.txt"), model);
      const { differences } = await user.json<{ differences: { kind: string }[] }>(
        "show",
        "fit",
        "fit-repeat",
      );
      assert.deepEqual(
        differences.filter(({ kind }) => kind !== "machine"),
        [],
      );
    });

    await t.test("and compares it with a variation", async () => {
      await user.run("repeat", "./first", "--env", "RATE=0.5", "--name", "faster", "--to", "third");
      const table = await user.run("show", first.id.slice(0, 10), "faster");
      assert.match(table, /^loss +0\.25\d* +0\.5\d*$/m);
      assert.match(table, /^\$RATE +0\.25 +0\.5$/m);
    });

    await t.test("and lists it by name and project", async () => {
      const names = async (who: User, ...flags: string[]) =>
        (await who.json<{ name: string }[]>("list", ...flags)).map(({ name }) => name);
      assert.deepEqual(await names(user, "--name", "fit*"), ["fit-repeat", "fit"]);
      assert.deepEqual(await names(user, "--project", ".", "--name", "faster"), ["faster"]);
      assert.deepEqual(await names(user.otherMachine(), "--project", "."), []);
    });

    await t.test("for a colleague, whose own token it gets only if they say so", async () => {
      const colleague = (await network.consumer()).user.with({ env: { HF_TOKEN: TOKEN.replace("a", "z") } });
      commit(colleague, { "mine.yaml": taskOf("mine", { command: "true", env: ["HF_TOKEN"] }) });
      await colleague.run("approve", "mine.yaml", "--unattended");
      cpSync(user.path("first"), colleague.path("theirs"), { recursive: true });
      const refusal = await colleague.start("repeat", "theirs", "--yes").said(1);
      assert.match(refusal, /reads your variable HF_TOKEN.*dekuper approve --repeat theirs/);
      await colleague.run("approve", "--repeat", "theirs", "--unattended");
      await colleague.run("repeat", "theirs", "--to", "again");
      assert.equal(colleague.read("again/output/model.txt"), model);
    });
  });

  it("names a data set that has changed, and finds it elsewhere", async () => {
    const { user } = await network.consumer();
    const [data, tracked] = [randomBytes(17 * 2 ** 20), randomBytes(17 * 2 ** 20)];
    const task = taskOf("big", { command: "cksum data/* tracked.bin > sums", inputs: [".", "data"] });
    commit(user, { "task.yaml": task, ".gitignore": "data\n", "data/rows": data, "tracked.bin": tracked });
    await user.run("run", "task.yaml", "--to", "first");
    assert.ok(statSync(user.path("first/record/files.zip")).size < 2 ** 20);
    const backup = user.otherMachine();
    backup.write({ "data/rows": data, "tracked.bin": tracked });
    user.write({ "data/rows": data.toReversed(), "tracked.bin": "gone" });

    const refusal = await user.start("repeat", "big", "--yes").said(1);
    assert.match(
      refusal,
      /does not hold data\/rows, and the repeat would get today's version.*--allow not-restored/,
    );
    user.write({ "data/rows": data });
    await user.run("repeat", "big", "--to", "second");
    assert.equal(user.read("second/output/sums"), user.read("first/output/sums"));

    const { user: colleague } = await network.consumer();
    cpSync(user.path("first"), colleague.path("theirs"), { recursive: true });
    assert.match(
      await colleague.start("repeat", "theirs", "--yes").said(1),
      /data\/rows.*would start without/,
    );
    await colleague.run("repeat", "theirs", "--files", backup.project, "--to", "again");
    assert.equal(colleague.read("again/output/sums"), user.read("first/output/sums"));
  });

  it("repeats one trial of a sweep, also in the background", async () => {
    const { user } = await network.consumer();
    commit(user, {
      "task.yaml": taskOf("grid", { command: "sh fit.sh" }),
      "fit.sh": 'echo "$rate" > model.txt',
    });
    await user.run("run", "task.yaml", "--sweep", "rate=1,2", "--to", "grid");
    const [one, two] = ["grid-1", "grid-2"].map((name) =>
      statSync(user.path("grid", name, "record/files.zip")),
    );
    assert.equal(one?.ino, two?.ino);
    user.write({ "fit.sh": "exit 1" });
    assert.match(await user.start("repeat", "grid", "--yes").said(2), /one trial of a sweep.*grid-1/);
    await user.run("repeat", "grid-2", "--wait", "--detach", "--to", "again");
    await user.run("attach", "grid-2-repeat");
    assert.equal(user.read("again/output/model.txt"), "2\n");
    assert.match(
      await user.run("repeat", "./again", "--dry-run", "--", "--lr", "a b"),
      /sh fit.sh --lr 'a b'/,
    );
    assert.match(
      await user.start("repeat", "./again", "--dry-run", "--env", "Rate=3").said(),
      /no variable Rate/,
    );
    assert.match(await user.run("list", "--name", "grid-2"), /^grid-2 +0x/m);
  });

  it("repeats a task with roles, each with its own files", async () => {
    const { user } = await network.consumer();
    const roles = {
      trainer: { inputs: ["train.sh"], command: "sh train.sh" },
      helper: { replicas: 2, inputs: ["help.sh"], env: { MOOD: "glad" }, command: "sh help.sh" },
    };
    commit(user, {
      "task.yaml": JSON.stringify({ name: "pair", ...SMALL, budget: 0.9, roles }),
      "train.sh": 'echo "$DEKUPER_MEMBERS $(ls *.sh) $MOOD" > model.txt',
      "help.sh": "sleep 60",
    });
    await user.run("run", "task.yaml", "--to", "first");
    user.write({ "train.sh": "exit 1" });
    assert.match(await user.start("repeat", "first/trainer", "--yes").said(2), /one replica.*pair/);
    const { user: colleague } = await network.consumer();
    cpSync(user.path("first"), colleague.path("theirs"), { recursive: true });
    assert.match(await colleague.run("repeat", "theirs", "--dry-run"), /0\.90 dUSD at most/);
    assert.match(await user.start("repeat", "pair", "--to", "second", "--yes").said(), /0\.90 dUSD at most/);
    assert.equal(user.read("second/trainer/output/model.txt"), "trainer,helper-0,helper-1 train.sh \n");
  });
});

it("a run uploads a file with a token only once it is named, and masks the token in the log", async () => {
  const { user } = await network.consumer();
  const token = "hf_NotRealQ7vKx2mTzLp9RbWc4YhJd8sFg3u";
  user.write({ "show.sh": 'echo "found [$(cat *.txt)] with [$*]"', "token.txt": token });
  git(user, "init -q");
  const small = "--wait --cpu 1 --memory 256Mi --storage 256Mi".split(" ");
  const run = (...words: string[]) => user.run("run", ...small, "show.sh", ...words);
  assert.match(await run("--", "--max-steps", "2"), /found \[\] with \[--max-steps 2\]/);
  assert.match(await run("--input", "token.txt"), /found \[\*\*\*\] with \[\]/);
});
