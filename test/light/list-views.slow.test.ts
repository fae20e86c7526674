/** What `list`, `show` and `stop` say about a list is true, also on a machine that has only the key. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { jsonHere, outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();

const network = await TestMarket.open({ mode: "light", providers: 1 });
after(() => network[Symbol.asyncDispose]());

interface Job {
  readonly id: string;
  readonly name: string;
  readonly cost: string;
  readonly phase: string;
  readonly isActive: boolean;
  readonly supervisor: number | null;
  readonly end: { readonly kind: string } | null;
  readonly conditions: readonly { readonly type: string }[];
}

interface List {
  readonly cost: string;
  readonly isActive: boolean;
  readonly isStranded: boolean;
  readonly notStarted: { readonly count: number; readonly isStopped: boolean };
  readonly trials: readonly Job[];
}

const FLAGS = "--image busybox --cpu 1 --memory 256Mi --storage 1Gi --duration 10m --wait".split(" ");

function submit(user: User, name: string, lines: readonly string[], ...more: string[]): Promise<string> {
  user.write({ [`${name}.txt`]: lines.join("\n"), ".gitignore": "*-sweep/\nout/\n" });
  return user.run("run", "--commands", `${name}.txt`, "--name", name, ...FLAGS, ...more);
}

const show = (user: User, name: string): Promise<List> => jsonHere<List>(user, "show", name);
const said = async (user: User, ...args: string[]): Promise<string> =>
  (await outputHere(user, ...args)).replace(/\s+/g, " ");
const jobIn = ({ trials }: List, name: string): Job | undefined => trials.find((job) => job.name === name);
const factsOf = ({ trials }: List): string[] =>
  trials.map(({ id, name, end, cost }) => `${name} ${id} ${end?.kind} ${cost}`).sort();

async function untilShown(user: User, name: string, holds: (list: List) => unknown): Promise<List> {
  let shown: List | undefined;
  const look = async (): Promise<unknown> => {
    shown = await show(user, name);
    return holds(shown);
  };
  await until(`a state of ${name}`, look, { intervalMs: 1_000, context: () => JSON.stringify(shown) });
  return shown as List;
}

async function untilHeld(user: User, list: string, job: string): Promise<void> {
  await untilShown(user, list, (shown) => jobIn(shown, job)?.phase === "running");
  await user.untilLogged(job, /begun/);
}

describe("a list", { concurrency: 2 }, () => {
  it("is shown, stopped and deleted job by job on another machine, although one order runs them all", async (t) => {
    const { user, session } = await network.consumer();
    const other = user.otherMachine();
    const held = `echo begun; ${HOLD}`;
    const lines = ["echo 1 >a", "echo secret >a; exit 1", held, `${held} # 4`, "echo 5 >a", "echo 6 >a"];
    await submit(user, "evals", lines, "--max-parallel", "1", "--detach");
    await untilHeld(user, "evals", "evals-3");

    await t.test("each started job has its own state and cost, and the others are counted", async () => {
      const [own, seen] = [await show(user, "evals"), await show(other, "evals")];
      assert.deepEqual(factsOf(seen).slice(0, 2), factsOf(own).slice(0, 2));
      assert.equal(jobIn(seen, "evals-3")?.phase, "running");
      assert.deepEqual(seen.notStarted, { count: 3, isStopped: false });
      assert.match(await said(other, "list"), /evals 6 jobs running, 1 succeeded, 1 failed/);
      assert.equal((await session.market.runs(session.key.account.address)).length, 1);
    });

    await t.test("a stop of an ended job leaves the one that has its machine", async () => {
      assert.match(await said(other, "stop", "evals-1"), /evals-1 has ended already/);
      assert.equal(jobIn(await show(user, "evals"), "evals-3")?.phase, "running");
    });

    await t.test("a stop of the running job leaves the list", async () => {
      assert.match(
        await said(other, "stop", "evals-3"),
        /evals-3 is stopped.* does not stop the rest of evals/,
      );
      await untilHeld(user, "evals", "evals-4");
    });

    await t.test("a stop of the list holds for its waiting jobs", async () => {
      assert.match(await said(other, "stop", "evals"), /The waiting runs of evals will not start/);
      const own = await untilShown(user, "evals", ({ trials }) =>
        trials.every(({ phase }) => phase === "ended"),
      );
      assert.deepEqual(
        ["evals-4", "evals-5", "evals-6"].map((name) => jobIn(own, name)?.end?.kind),
        ["stopped", "cancelled", "cancelled"],
      );
      assert.deepEqual((await show(other, "evals")).notStarted, { count: 2, isStopped: true });
    });

    await t.test("both machines agree on every cost", async () => {
      const orders = () => session.market.runs(session.key.account.address);
      await until("the end of the leases", async () =>
        (await orders()).every(({ state }) => state === "completed"),
      );
      const [own, seen] = [await show(user, "evals"), await show(user.otherMachine(), "evals")];
      assert.deepEqual(factsOf(seen), factsOf(own).slice(0, 4));
      assert.equal(seen.cost, own.cost);
    });

    await t.test("a later job's files can be fetched, and go with the list", async () => {
      await other.start("--yes", "fetch", "evals-2", "--to", "two").ended;
      assert.equal(other.read("two/output/a"), "secret\n");
      await other.run("delete", "evals");
      assert.match(await said(other, "list"), /No runs yet/);
      const fetching = user.start("--yes", "fetch", "evals-2", "--to", "again");
      await fetching.ended;
      assert.equal(user.has("again/output/a"), false, fetching.stderr());
    });
  });

  it("says that it is stranded, can be stopped from elsewhere while nothing runs, and can then be repeated", async (t) => {
    const { user, session } = await network.consumer();
    const other = user.otherMachine();
    const lines = [`echo begun; ${HOLD}`, "echo 2", "echo 3"];
    await submit(user, "lap", lines, "--max-parallel", "1", "--detach");
    await untilHeld(user, "lap", "lap-1");
    process.kill(jobIn(await show(user, "lap"), "lap-1")?.supervisor ?? assert.fail(), "SIGKILL");
    await untilShown(user, "lap", ({ isStranded }) => isStranded);
    await user.release("lap-1");
    await untilShown(other, "lap", (shown) => jobIn(shown, "lap-1")?.end);

    await t.test(
      "a stop claims nothing of a job that has succeeded, while its node still holds the machine",
      async () => {
        assert.match(await said(user, "stop", "lap-1"), /lap-1 has (succeeded|ended) already/);
      },
    );
    await untilShown(other, "lap", ({ isActive }) => !isActive);

    await t.test("the command and the SDK say that nothing will start", async () => {
      assert.match(await said(user, "list"), /lap 3 jobs stranded, 1 succeeded .* nothing will start/);
      assert.match(await said(user, "show", "lap"), /without a supervisor, so nothing will start them/);
      assert.equal((await session.dekuper.findGroup("lap")).isStranded, true);
    });

    await t.test("another machine calls it no success, and does not delete it", async () => {
      assert.match(await said(other, "list"), /lap 3 jobs 1 succeeded, 2 not started/);
      const deleting = other.start("--yes", "delete", "lap");
      await deleting.output(1);
      assert.match(deleting.stderr(), /may still start runs of lap/);
    });

    await t.test("its next supervisor starts nothing after the stop", async () => {
      await other.run("stop", "--all");
      const waiting = other.python('from dekuper.runs import Group\nGroup("lap").wait()');
      await waiting.output(1);
      assert.match(waiting.stderr(), /have not succeeded: 2 not started/);
      await user.start("--yes", "attach", "lap").ended;
      assert.equal((await session.market.runs(session.key.account.address)).length, 1);
      assert.equal(jobIn(await show(user, "lap"), "lap-3")?.end?.kind, "cancelled");
    });

    await t.test(
      "the same command runs the rest, and the other machine then calls it a success",
      async () => {
        await submit(user, "lap", lines, "--max-parallel", "1");
        assert.match(await said(other, "list"), /lap 3 jobs succeeded/);
      },
    );
  });

  it("says when a result cannot be stored", async () => {
    const { user } = await network.consumer();
    await submit(
      user,
      "disk",
      [`echo begun; ${HOLD}; echo 1 >a`, "echo 2 >a"],
      "--max-parallel",
      "1",
      "--to",
      "out",
      "--detach",
    );
    await untilHeld(user, "disk", "disk-1");
    rmSync(user.path("out"), { recursive: true, force: true });
    user.write({ out: "A file is in the folder's place." });
    await user.release("disk-1");
    await untilShown(user, "disk", ({ trials }) =>
      trials.every(({ conditions }) => conditions.some(({ type }) => type === "delivery")),
    );
    assert.match(
      await said(user, "list"),
      /disk 2 jobs .*2 succeeded, 2 not stored .*The result cannot be delivered/,
    );
    assert.match(await said(user, "show", "disk"), /succeeded, not stored .*The result cannot be delivered/);
  });
});
