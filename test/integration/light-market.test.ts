/** A volume, a lost provider and a managed run, on a market that needs neither root nor user namespaces. */

import assert from "node:assert/strict";
import { globSync, readFileSync, statSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { TaskKey } from "@dekuper/protocol";
import { encryptOutputCopy } from "../../packages/client/src/data/output-copy.ts";
import { entriesOf } from "../../packages/client/src/data/saved-tree.ts";
import { readOutputCopy } from "../../packages/client/src/node/output-copy.ts";
import { resultFiles } from "../../packages/client/src/node/result-files.ts";
import type { OutcomeLog } from "../../packages/client/src/run/host.ts";
import { drain, loseProvider } from "../kit/faults.ts";
import { jsonHere, outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { sharingFault } from "../kit/shared-fault.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { aTraining, COPIED, managedBy, type Shown, UNDISTURBED } from "../managed/training.ts";
import { foundIn, SHOW, textOf, VolumeUser } from "./volume-user.ts";

const network = await TestMarket.open({ mode: "light", providers: 3, images: ["busybox", "dekuper"] });
after(() => network[Symbol.asyncDispose]());
const [spare, lost, trusted] = [network.provider(0), network.provider(1), network.provider(2)];

it("a volume reaches the run that replaces its writer at another provider, with the last save", async () => {
  const user = new VolumeUser(await network.consumer());
  const old = await user.hold("train", spare, "trap 'echo last > state; exit 0' TERM; echo early > state");
  await user.untilSaved();
  assert.equal(foundIn(await textOf(user.start("train", trusted, SHOW, "--replace"))), "state=last");
  await old.ended;
});

it("`node status` warns an owner who has set ownerFirst without restarting the daemon", async (t) => {
  const { user } = await network.consumer();
  const config = join(trusted.nodeDir, "node.yaml");
  const original = await readFile(config, "utf8");
  t.after(() => writeFile(config, original));
  await writeFile(config, JSON.stringify({ ...JSON.parse(original), ownerFirst: true }));
  const warning = /^warning +changes to ownerFirst are not in effect\n +Restart the daemon/m;
  await until(
    "it warns",
    async () => warning.test(await outputHere(user, "node", "status", "--config", config)),
    { intervalMs: 2_000 },
  );
});

it("what a command saves at home comes back in a private folder, and a resume finds it", async () => {
  const { user } = await network.consumer();
  const script = `mkdir -p ~/.cache/chat; echo step >> ~/.cache/chat/model; [ -L ~/last ] || ln -s .cache/chat/model ~/last; exit 3`;
  const file = user.task("home", script, { setup: "echo tool > ~/installed" });
  assert.match(
    await user.start("run", file, "--yes", "--wait", "--to", "first").output(3),
    /^folder +first .*files? in private\//m,
  );
  await user.start("run", file, "--yes", "--wait", "--resume", "--to", "second").output(3);
  assert.deepEqual(
    [user.read("second/private/home/last"), user.has("second/private/home/installed")],
    ["step\nstep\n", false],
  );
  assert.equal(statSync(user.path("second/private")).mode & 0o777, 0o700);
  assert.deepEqual(
    (await resultFiles(user.path("first"))).map(({ path }) => path.join("/")),
    ["log", "receipt.json"],
  );

  // This is what replaces the snapshot of a provider that is gone.
  const copy = await readOutputCopy(user.path("second"));
  const key = new TaskKey(new Uint8Array(32), copy?.salt ?? "0x");
  const [tree] = await encryptOutputCopy(key, copy ?? assert.fail(), { workers: 1, isWanted: () => true });
  assert.deepEqual(
    entriesOf(tree?.index.shadowed ?? {}).map(({ path }) => path),
    [".cache/.dekuper/home/.cache/chat/model", ".cache/.dekuper/home/last"],
  );
});

it("an installed environment reaches the next run while the first still runs, unless that turns the cache off", async () => {
  const { user } = await network.consumer();
  const [only, archive] = [[trusted.operator.address], "/dekuper/cache/environment/archive"];
  const first = user.start(
    "run",
    user.task("first", `echo packages > ${archive}; ${HOLD}`, { only }),
    "--yes",
    "--wait",
  );
  await until(
    "the provider has it",
    async () => /environment/.test(await outputHere(user, "volume", "list", "--json")),
    { intervalMs: 2_000 },
  );
  const look = (cache: boolean) =>
    user.run("run", user.task("next", `cat ${archive} || echo none`, { only, cache }), "--wait");
  assert.match(await look(true), /^packages$/m);
  assert.match(await look(false), /^none$/m);
  await user.release("first");
  await first.output();
});

function assertLossRemembered(stateDir: string): void {
  const [path = assert.fail("No outcome is stored.")] = globSync(
    join(stateDir, "runs/*/providers/outcomes.json"),
  );
  const { outcomes }: OutcomeLog = JSON.parse(readFileSync(path, "utf8"));
  assert.deepEqual(
    outcomes.map(({ node, verdict }) => [node, verdict]),
    [
      [lost.operator.address, "failed"],
      [spare.operator.address, "delivered"],
    ],
  );
}

describe("when its provider is lost", { concurrency: true }, () => {
  // The spare provider takes no orders until the loss, so both runs begin at the other one.
  let closed: AsyncDisposable;
  before(async () => {
    closed = await drain(spare);
  });
  const itAfterLoss = sharingFault(async () => {
    await closed[Symbol.asyncDispose]();
    await loseProvider(network, lost);
  });

  itAfterLoss("a run resumes at another one from this machine's copy of its checkpoint", async (strike) => {
    const only = [lost, spare].map(({ operator }) => operator.address);
    const { user, path } = await aTraining(network, "followed", { only, env: { HOLD: "1" } });
    const command = user.start("run", path, "--yes", "--wait", "--to", "got");
    await command.untilFound(
      "a copy of the checkpoint",
      () => globSync("**/newest.json", { cwd: user.stateDir }).length,
    );
    await strike();
    assert.match(await command.said(), /begins at step [1-9].* is lost\./);
    assert.equal(user.read("got/output/weights"), UNDISTURBED);
    const { leases } = await jsonHere<Shown>(user, "show", "followed");
    assert.equal(leases[0]?.node, spare.operator.address);
    assertLossRemembered(user.stateDir);
  });

  itAfterLoss(
    "a managed run ends with the weights of an undisturbed run, after the user's command was killed",
    async (strike) => {
      const { user, path, funds, untilControllerEnds } = await aTraining(network, "train", {
        env: { HOLD: "1" },
      });
      const before = await funds();
      const { controller: planned } = await jsonHere<{ controller: { total: string } }>(
        user,
        "plan",
        path,
        ...managedBy(trusted),
      );
      const command = user.start("run", path, ...managedBy(trusted), "--yes");
      await command.until(/step 10/);
      const { controller, leases } = await jsonHere<Shown>(user, "show", "train");
      assert.equal(leases[0]?.node, lost.operator.address);
      await user.untilLogged(controller.taskId, COPIED);
      command.child.kill("SIGKILL");
      await command.ended;
      await strike();
      await untilControllerEnds();
      const after = await funds();
      const other = user.otherMachine();
      const to = other.path("got");
      await jsonHere(other, "fetch", "train", "--to", to);
      assert.equal(await readFile(join(to, "output", "weights"), "utf8"), UNDISTURBED);
      assert.match(await readFile(join(to, "log"), "utf8"), /begins at step [1-9]/);
      const [run, ...others] = await jsonHere<Shown[]>(other, "list");
      assert.deepEqual(
        [run?.end?.kind, run?.leases[0]?.node, others],
        ["succeeded", spare.operator.address, []],
      );
      const fallen = before - after;
      assert.ok(fallen <= BigInt(planned.total), `${fallen} is more than the plan's ${planned.total}`);
      assert.equal(fallen, BigInt(run?.cost ?? 0), "all that was not used is back");
      await jsonHere(user, "list");
      assertLossRemembered(user.stateDir);
      const allowances = await jsonHere<{ isClosed: boolean; left: string }[]>(
        other,
        "allowance",
        "list",
        "--all",
      );
      assert.partialDeepStrictEqual(allowances, [{ isClosed: true, left: "0" }]);
    },
  );
});
