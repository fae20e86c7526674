/** What `dekuper run` does while a run of the same name is running, and which run a name means. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, describe, it } from "node:test";
import { until } from "../../../../oracle/test/until.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { acceptStrangers } from "../../../../test/kit/consent.ts";
import { askHere, runHere, startHere } from "../../../../test/kit/in-process.ts";
import { MarketFixture } from "../../market-fixture.ts";

const market = new MarketFixture();

const LONG = "echo kept > /output/kept; echo begun; sleep 600";
const QUESTION = /Follow, replace, or pay for both\? \[[fF]\/r\/b\] $/;
/** The runs of these tests go on until they are stopped, so none may reach its time limit. */
const RESOURCES = { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m" };

const task = (name: string, command: string, more = {}, file?: string) =>
  market.task(name, command, { resources: RESOURCES, ...more }, file);

interface Listed {
  readonly taskId: string;
  readonly state: string;
}
const listed = async () => (await market.run(["list", "--json"])).json<Listed[]>();
const running = async () =>
  (await listed()).filter(({ state }) => state === "running").map(({ taskId }) => taskId);
const errorOf = async (...args: string[]) =>
  (await market.run([...args, "--json"])).json<{ error: Record<"code" | "message" | "hint", string> }>()
    .error;

/** Starts a run, leaves it as Ctrl-C does, and returns its id. */
async function leave(args: readonly string[], options = { stateDir: market.stateDir }): Promise<string> {
  {
    await using command = startHere(["run", ...args], options);
    await command.until(/^begun$/m);
  }
  return (await running())[0] ?? assert.fail("Nothing runs.");
}

/** Gives the enclosing `describe` a market on which each test begins without running runs. */
function attachMarket(): void {
  market.attach();
  afterEach(async () => {
    process.chdir(market.stateDir);
    const stops = await Promise.all((await running()).map((taskId) => market.run(["stop", taskId, "--now"])));
    for (const { code, stderr } of stops) assert.equal(code, 0, stderr);
    // In its first minute, which is always paid, a stopped lease counts as running until its node has ended it.
    await until(async () => (await running()).length === 0);
  });
}

describe("dekuper run without a terminal, while a run of its name is running", () => {
  attachMarket();

  it("refuses a changed script, command or time limit, also with --yes, --detach and --wait", async () => {
    await market.write("edit.sh", LONG);
    const write = (more = {}) => task("edit", `${LONG} # 1`, { inputs: ["edit.sh"], ...more });
    const file = await write();
    const first = await leave([file]);
    for (const [flag, change] of [
      ["--yes", () => write({ command: `${LONG} # 2` })],
      ["--wait", () => write({ resources: { ...RESOURCES, duration: "40m" } })],
      ["--detach", () => write().then(() => market.write("edit.sh", `${LONG} # 3`))],
    ] as const) {
      await change();
      const { code, message, hint } = await errorOf("run", file, flag);
      assert.equal(code, "RUN_EXISTS");
      assert.match(message, new RegExp(`has changed.*\n${first.slice(0, 10)} since`));
      assert.match(hint, /--replace.*--new/);
    }
    assert.deepEqual(await running(), [first]);
  });

  it("replaces it with --replace, but only by a task that can be hired, and keeps its output", async () => {
    const first = await leave([await task("swap", LONG)]);
    const impossible = await task("swap", "true", { resources: { gpu: "8x H100", duration: "1h" } });
    assert.equal((await errorOf("run", impossible, "--replace")).code, "NO_NODE_FITS");
    const unreadable = await task("swap", "true", { inputs: ["nowhere"] });
    assert.equal((await errorOf("run", unreadable, "--replace")).code, "INPUT_MISSING");
    const file = await task("swap", "echo second");
    assert.equal((await errorOf("run", file, "--replace", "--to", market.stateDir)).code, "PATH_INVALID");
    assert.equal((await errorOf("run", file, "--replace", "--new")).code, "USAGE");
    assert.deepEqual(await running(), [first]);

    const { code, stdout, stderr } = await market.run(["run", file, "--replace"]);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^second$/m);
    await market.run(["fetch", first, "--to", "swapped"]);
    assert.equal(await readFile("swapped/output/kept", "utf8"), "kept\n");
    assert.match(
      (await market.run(["show", first])).stdout,
      /from the command line: a new run replaced it\./,
    );
  });

  it("refuses another machine's run, whose name is longer than the chain's label, and says how to follow it", async () => {
    const file = await task("a-name-of-more-than-thirty-two-letters", LONG);
    const network = await readFile("network.json", "utf8");
    const laptop = {
      stateDir: acceptStrangers(scratchFolder({ "network.json": network }), market.market.network),
    };
    const first = await leave([file], laptop);
    const { code, message, hint } = await errorOf("run", file);
    assert.equal(code, "RUN_EXISTS");
    assert.match(message, /from another machine$/);
    assert.ok(hint.includes(`dekuper logs ${first.slice(0, 10)} -f`), hint);
    assert.equal((await market.run(["stop", "a-name-of-more-than-thirty-two-letters"])).code, 0);
    const shown = await runHere(["show", first, "--json"], laptop);
    assert.deepEqual(shown.json().ended, { reason: "requested", by: "command" });
  });

  it("orders once if two commands begin at the same moment", async () => {
    const files = [await task("race", LONG), await task("race", `${LONG} # 2`, {}, "race-2.yaml")];
    await using one = market.start(["run", files[0] ?? ""]);
    await using other = market.start(["run", files[1] ?? ""]);
    const ends = await Promise.all([one, other].map((command) => command.until(/^begun$|RUN_EXISTS/m)));
    assert.deepEqual(ends.sort(), ["RUN_EXISTS", "begun"]);
    assert.equal((await running()).length, 1);
    assert.deepEqual(globSync("**/ordering/*"), []);
  });

  it("does not take a run with the output limit of release 0.1.0 for one with today's default", async () => {
    const file = await task("limit", LONG, { output: { maxSize: "1Gi" } });
    await leave([file]);
    await task("limit", LONG);
    assert.equal((await errorOf("run", file)).code, "RUN_EXISTS");
  });

  it("follows a run that was resumed, with or without --resume", async () => {
    await market.write(
      "again.sh",
      "[ -e step ] || { touch step; exit 3; }; echo kept > kept; echo begun; sleep 600",
    );
    const file = await task("again", "sh again.sh", { inputs: ["again.sh"] });
    assert.equal((await market.run(["run", file])).code, 3);
    const resumed = await leave([file, "--resume"]);
    for (const flags of [[], ["--resume"]]) {
      await using command = market.start(["run", file, ...flags]);
      await command.until(/^note: Reattaching to run/m);
    }
    assert.deepEqual(await running(), [resumed]);

    await market.write("again.sh", "cat kept");
    const { stdout, stderr } = await market.run(["run", file, "--replace", "--resume"]);
    assert.match(stdout, /^kept$/m, stderr);
    assert.match(stderr, /^changed +again\.sh/m);
  });

  it("refuses a changed sweep before it launches any trial, and replaces only the trials that it leaves out", async () => {
    const file = await task("grid", `echo "lr $lr" > /output/lr; [ $lr = 3 ] || sleep 600`);
    {
      await using first = market.start(["run", file, "--sweep", "lr=1,2"]);
      await Promise.all([first.until(/^grid-1: lr=1/m), first.until(/^grid-2: lr=2/m)]);
    }
    const unchanged = await market.listed("grid-1");
    const orders = (await listed()).length;
    assert.equal(
      (await errorOf("run", file, "--sweep", "lr=1,3,4", "--env", "NEW=1", "--to", "grid")).code,
      "RUN_EXISTS",
    );
    assert.equal((await listed()).length, orders);
    await using second = market.start(["run", file, "--sweep", "lr=1,3", "--to", "grid", "--replace"]);
    await second.until(/^grid-3: lr=3/m);
    await until(async () => (await running()).length === 1);
    assert.deepEqual(await running(), [unchanged.taskId]);
  });
});

describe("dekuper run on a terminal, while a run of its name is running", () => {
  attachMarket();

  const type = (file: string, ...answers: (readonly [RegExp, string])[]) =>
    askHere(["run", file, "--yes"], { stateDir: market.stateDir, answers });

  it("asks in spite of --yes, and does what the user chooses", async () => {
    const first = await leave([await task("asked", LONG)]);
    const file = await task("asked", "echo second");
    const silent = await type(file, [QUESTION, "\r"]);
    assert.match(silent.seen, /You did not choose, so nothing was done/);
    for (const line of silent.seen.split("\n")) assert.ok((line.split("\r").at(-1) ?? "").length <= 80, line);

    const followed = await type(file, [QUESTION, "f\r"], [/^begun$/m, "\u0003"]);
    assert.equal(followed.code, 130, followed.seen);
    const both = await type(file, [QUESTION, "b\r"]);
    assert.match(both.seen, /^second$/m);
    assert.deepEqual(await running(), [first]);

    const replaced = await type(file, [QUESTION, "r\r"]);
    assert.match(replaced.seen, /^command +echo second$.*^warning: Stopped run 0x.*^second$/ms);
    assert.deepEqual(await running(), []);
  });

  it("stops nothing if the user declines the price of the replacement", async () => {
    const file = await task("dear", LONG);
    const first = await leave([file]);
    const answers = [
      [QUESTION, "replace\r"],
      [/Stop it and launch on Test GPUs .*\? \[y\/N\] $/s, "n\r"],
    ] as const;
    assert.equal((await askHere(["run", file], { stateDir: market.stateDir, answers })).code, 1);
    assert.deepEqual(await running(), [first]);
  });
});

describe("a run's name", () => {
  attachMarket();

  it("means no run if several are running, and a running one before a newer one that has ended", async () => {
    const file = await task("twin", LONG);
    const [first, second] = [await leave([file]), await leave([file, "--new"])];
    for (const command of ["stop", "show", "logs", "fetch", "stats"]) {
      const { code, message } = await errorOf(command, "twin");
      assert.equal(code, "USAGE");
      for (const taskId of [first, second]) assert.ok(message.includes(taskId.slice(0, 10)), message);
    }
    assert.equal((await errorOf("run", file, "--replace")).code, "RUN_EXISTS");
    assert.deepEqual(await running(), [second, first]);
    assert.match(
      (await market.run(["stop", second])).stdout,
      /^warning: Still running under this name:\n0x/m,
    );
    assert.equal((await market.run(["stop", "twin", "--json"])).json().taskId, first);
  });

  it("means this project's run before another's, also from a folder below it", async () => {
    const ids: string[] = [];
    for (const project of ["a", "b"]) {
      await mkdir(join(project, "src"), { recursive: true });
      ids.push(await leave([await task("train", LONG, {}, `${project}/task.yaml`), "--new"]));
    }
    assert.match((await errorOf("stop", "train")).message, /from b\n.*from a$/);
    process.chdir("a/src");
    assert.equal((await market.run(["stop", "train", "--json"])).json().taskId, ids[0]);
    await market.run(["stop", ids[1] ?? ""]);
    assert.equal((await market.run(["show", "train", "--json"])).json().taskId, ids[0]);
  });
});
