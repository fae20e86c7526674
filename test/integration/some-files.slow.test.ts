/** Parts of a result: single files, and the curves in them. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { text } from "node:stream/consumers";
import { after, describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { jsonHere, outputHere, runHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { killSupervisors } from "../kit/supervisors.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 2 });
after(() => network[Symbol.asyncDispose]());

const filesIn = (user: User, folder: string): string[] =>
  readdirSync(user.path(folder), { recursive: true, withFileTypes: true })
    .flatMap((entry) =>
      entry.isDirectory() ? [] : `${entry.parentPath}/${entry.name}`.slice(user.path(folder).length + 1),
    )
    .sort();

async function refusal(user: User, ...args: string[]): Promise<string> {
  const { code, stderr } = await runHere(args, user);
  assert.notEqual(code, 0);
  return stderr.replace(/\s+/g, " ");
}

const WRITES = [
  'mkdir -p out; echo "work $NODE_RANK" > out/scores; echo working > both; echo output > /output/both',
  'echo private > /tmp/note; echo saved > "$CHECKPOINT_DIR/model"; head -c 9000000 /dev/urandom > out/weights',
  '[ "$NODE_RANK" = 1 ] || printf "step,reward\\n1,0.25\\n2,0.875\\n" > out/progress.csv',
].join("\n");

describe("some files of a result", { concurrency: true }, () => {
  it("come from a run of two workers that nobody has downloaded", async (t) => {
    const { user, session } = await network.consumer();
    user.write({ "data.csv": "epoch,loss\n1,9\n2,8\n" });
    const script = `${WRITES}\n[ "$NODE_RANK" = 1 ] || { echo begun; ${HOLD}; }`;
    await user.run("run", user.task("fit", script, { workers: 2, inputs: ["data.csv"] }), "--detach");
    await user.untilLogged("fit", /begun/);
    assert.match(
      await refusal(user, "fetch", "fit", "both", "--to", user.path("early")),
      /no result yet.*dekuper cp/,
    );
    await killSupervisors(user.stateDir, network.record.network);
    await user.release("fit");
    const shown = () => jsonHere<{ state: string; status: { isFetched?: boolean } }>(user, "show", "fit");
    await until("the run has ended", async () => (await shown()).state === "completed");
    const other = user.otherMachine();

    await t.test("with fetch, on any machine", async () => {
      const fetched = await other.json<{ path: string; isSigned: boolean }>(
        "fetch",
        "fit",
        "*scores",
        "both",
      );
      assert.match(fetched.path, /fit-\w{8}-files$/);
      const folder = fetched.path.split("/").at(-1) as string;
      assert.deepEqual(filesIn(other, folder), ["both", "out/scores", "worker-1/out/scores"]);
      assert.deepEqual([other.read(`${folder}/both`), fetched.isSigned], ["output\n", true]);
      await outputHere(user, "fetch", "fit", "model", "--checkpoint", "--to", user.path("save"));
      assert.deepEqual(filesIn(user, "save"), ["model"]);
      assert.match(
        await refusal(user, "fetch", "fit", "scores"),
        /It has out\/scores, worker-1\/out\/scores\./,
      );
    });

    await t.test("with cp, by the pod's paths", async () => {
      for (const [path, content, ...flags] of [
        ["both", "working"],
        ["/output/both", "output"],
        ["/workspace/out/scores", "work 1", "--worker", "1"],
        ["/tmp/note", "private"],
        ["/checkpoint/model", "saved"],
      ]) {
        await outputHere(user, "cp", `fit:${path}`, user.path("copy"), ...flags);
        assert.equal(user.read("copy"), `${content}\n`, path);
      }
      for (const path of ["out", "out/", "/output/.", "out/s*"])
        await outputHere(user, "cp", `fit:${path}`, `${user.path("in")}/`);
      assert.deepEqual(filesIn(user, "in"), [
        "both",
        "out/progress.csv",
        "out/scores",
        "out/weights",
        "scores",
      ]);
      assert.match(await refusal(user, "cp", user.path("copy"), "fit:copy"), /has ended/);
    });

    const csv = "step,reward\r\n1,0.25\r\n2,0.875\r\n";
    await t.test("as curves, without those of an input", async () => {
      assert.equal(await outputHere(other, "show", "fit", "--csv"), csv);
      assert.match(await refusal(other, "show", "fit", "--csv", "--metric", "f1"), /There is reward/);
    });

    await t.test("with the SDK", async () => {
      await using dekuper = await connect({
        network: network.record.network,
        key: session.key,
        stateFolder: user.stateDir,
      });
      const run = await dekuper.attach("fit");
      await run.fetchFiles(["out/scores"], user.path("sdk"));
      assert.deepEqual(
        [filesIn(user, "sdk"), [...(await run.files(["both"])).keys()]],
        [["out/scores"], ["both"]],
      );
      assert.equal(await text(run.metricsCsv()), csv);
    });

    await t.test("and none of that counts as the delivery", async () => {
      assert.notEqual((await shown()).status.isFetched, true);
      await outputHere(user, "fetch", "fit", "--to", user.path("whole"));
      assert.equal((await shown()).status.isFetched, true);
      assert.equal(await outputHere(user, "show", "fit", "--csv"), csv);
    });
  });

  it("come from each job of a list, whose CSV has what they printed once", async () => {
    const { user } = await network.consumer();
    user.write({
      "evals.txt": [5, 7].map((n) => `echo loss 1.${n}; echo accuracy 0.${n} | tee /output/score\n`).join(""),
    });
    await user.run("run", user.task("evals", "true"), "--commands", "evals.txt", "--wait");
    assert.match(
      await outputHere(user, "show", "evals", "--csv"),
      /,loss,accuracy,.*\r\n.*,1\.5,0\.5,.*\r\n.*,1\.7,0\.7,/,
    );
    await outputHere(user, "fetch", "evals", "score", "--to", user.path("scores"));
    assert.deepEqual(filesIn(user, "scores"), ["evals-1/score", "evals-2/score"]);
  });

  it("come from the last provider of a run that has moved", async () => {
    const { user } = await network.consumer();
    const script = `echo x >> /output/starts; echo "start $(wc -l < /output/starts)"; ${HOLD}`;
    await user.run("run", user.task("far", script), "--detach");
    await user.untilLogged("far", /start 1/);
    await user.run("move", "far");
    await user.untilLogged("far", /start 2/);
    await user.release("far");
    await user.run("attach", "far");
    await outputHere(user.otherMachine(), "cp", "far:/output/starts", user.path("starts"));
    assert.equal(user.read("starts"), "x\nx\n");
  });
});
