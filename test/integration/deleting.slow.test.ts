import assert from "node:assert/strict";
import { globSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { after, describe, it } from "node:test";
import type { DeletionReport } from "@dekuper/client";
import type { Hex } from "viem";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { HOLD } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { User } from "../kit/user.ts";
import { assertNoStepLost, counter, startCounter } from "./counter.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light", providers: 2, images: ["busybox", "dekuper"] });
after(() => network[Symbol.asyncDispose]());
const providers = [network.provider(0), network.provider(1)] as const;

const filesIn = (folder: string, pattern = "**/*"): string[] =>
  globSync(pattern, { cwd: folder })
    .map((path) => join(folder, path))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());

/** Looks for any piece of a long text, because SQLite spreads one over several pages. */
function filesWith(folder: string, text: string): string[] {
  const pieces = text.match(/.{64}/g) ?? [text];
  return filesIn(folder).filter((path) => {
    const bytes = readFileSync(path);
    return pieces.some((piece) => bytes.includes(piece));
  });
}

/** Returns the chunks of all providers. The tests take turns, so what one adds is its own. */
const storedChunks = (at: readonly LocalProvider[] = providers): Set<string> =>
  new Set(at.flatMap(({ nodeDir }) => filesIn(nodeDir, "**/blobs/parts/**/*")));

/** Reads a running lease's encrypted key from its provider's journal. */
function storedKeyAt({ nodeDir }: LocalProvider, taskId: Hex): string {
  using db = new DatabaseSync(filesIn(nodeDir, "**/oracle.sqlite")[0] ?? "", { readOnly: true });
  return String(db.prepare("SELECT sealed_key FROM leases WHERE task_id = ?").get(taskId)?.sealed_key ?? "");
}

async function failureOf(user: User, ...args: string[]): Promise<string> {
  const command = user.start(...args);
  assert.notEqual(await command.ended, 0, command.stdout());
  return command.stderr().replace(/\s+/g, " ");
}

const listedBy = async (user: User): Promise<string[]> =>
  (await user.json<{ name: string }[]>("list")).map(({ name }) => name);

/** Returns each run's cost in the statement, once no lease is billed. */
async function costsOf(user: User) {
  await until("the end of the billing", async () =>
    (await user.json<{ state: string }[]>("list")).every(({ state }) => state !== "running"),
  );
  const { spending } = await user.json<{ spending: unknown[] }>("account", "statement", "--by-run");
  assert.equal(spending.length, 1);
  return spending;
}

describe("dekuper delete", () => {
  it("leaves neither the chunks nor the key of a run that has moved, at either provider", async (t) => {
    const before = storedChunks();
    const task = counter("private", { inputs: ["code"], env: { COHORT: "ward-seven" } });
    await using run = await startCounter(network, task);
    const { user } = run;
    const keys = new Map<LocalProvider, string>();
    const noteKey = async (): Promise<LocalProvider> => {
      const [provider, { leases }] = [await run.provider(), await run.record()];
      keys.set(provider, storedKeyAt(provider, leases[0]?.taskId ?? "0x"));
      assert.notDeepEqual(filesWith(provider.nodeDir, keys.get(provider) || assert.fail("no key")), []);
      return provider;
    };
    const former = await noteKey();
    await run.ask("move");
    await run.line(/^began after [1-9]/, 0);
    const last = await noteKey();
    const { taskId, orders } = await run.record();

    await t.test("refuses while the run is active", async () => {
      assert.match(await failureOf(user, "delete", "private", "--yes"), /private is active.*dekuper stop/);
    });
    await assertNoStepLost(run);
    const costs = await costsOf(user);
    for (const provider of providers) assert.ok(storedChunks([provider]).difference(before).size > 0);
    assert.notDeepEqual(filesWith(user.stateDir, "ward-seven"), []);

    await t.test("refuses a stranger", async () => {
      const stranger = (await network.consumer()).user;
      assert.match(await failureOf(stranger, "delete", taskId, "--yes"), /belongs to the account/);
    });

    await t.test("names a provider that does not answer, and asks it again later", async () => {
      await killDaemon(network, former);
      const command = user.start("delete", "private");
      assert.equal(await command.ended, 1);
      t.diagnostic(command.stdout() + command.stderr());
      assert.match(command.stdout(), new RegExp(`${former.name}, of private. It does not answer.`));
      assert.equal(storedChunks([last]).difference(before).size, 0);
      await startDaemon(network.state, former, {});
      await until("the confirmation", async () => (await user.start("delete").ended) === 0);
    });

    await t.test("has removed everything but the result folder and the payments", async () => {
      assert.deepEqual([...storedChunks().difference(before)], []);
      for (const [{ nodeDir }, key] of keys) assert.deepEqual(filesWith(nodeDir, key), []);
      for (const { nodeDir } of providers) {
        using logs = new DatabaseSync(filesIn(nodeDir, "**/logs.sqlite")[0] ?? "", { readOnly: true });
        const names = logs.prepare("SELECT substr(name, 1, 66) AS id FROM logs").all();
        assert.ok(!names.some(({ id }) => orders.includes(id as Hex)));
      }
      for (const text of ["ward-seven", "as it was sent", "began after"])
        assert.deepEqual(filesWith(user.stateDir, text), [], text);
      assert.deepEqual(filesIn(user.stateDir, "**/{checkpoints,inputs,earlier-logs}/**/*"), []);
      assert.match(user.read("got/output/made"), /^1\n2\n/);
      assert.deepEqual([await listedBy(user), await costsOf(user)], [[], costs]);
      for (const args of [
        ["fetch", "private"],
        ["logs", taskId.slice(0, 10)],
        ["show", orders[1] ?? ""],
      ])
        assert.match(await failureOf(user, ...args), /private \(0x\w{8}\) was deleted on/);
      assert.match(await failureOf(user.otherMachine(), "fetch", "private"), /has deleted the run/);
    });
  });

  it("keeps the cached inputs for the project's other runs, and never reaches an earlier run by a repeat", async () => {
    const before = storedChunks();
    const { user } = await network.consumer();
    user.write({ data: "the same for both" });
    const file = user.task("twin", "cp data /output/", {
      inputs: ["data"],
      only: [providers[0].operator.address],
    });
    await user.run("run", file, "--to", "first");
    await costsOf(user);
    const { taskId } = await user.json<{ taskId: Hex }>("show", "twin");
    const cached = () =>
      filesIn(providers[0].nodeDir, "**/pins/cache_*_inputs-*").map((one) => basename(one));
    const pins = cached();
    await user.run("run", file, "--to", "second");
    assert.deepEqual((await user.start("delete", "twin", "--json").json<DeletionReport>()).pending, []);
    assert.deepEqual([cached(), pins.length], [pins, 1]);
    assert.match(await failureOf(user, "delete", "twin"), new RegExp(`give its id: ${taskId.slice(0, 10)}`));
    await user.run("fetch", "twin", "--to", "again");
    assert.equal(user.read("again/output/data"), "the same for both");
    await user.run("delete", taskId.slice(0, 10));
    assert.deepEqual([...storedChunks().difference(before)], []);
  });

  it("deletes one job of a shared machine and then the whole sweep, whose costs stay as they were", async () => {
    const before = storedChunks();
    const { user } = await network.consumer();
    const file = user.task("grid", "echo $dose > /output/dose");
    await user.run("run", file, "--sweep", "dose=tiny,small,enormous", "--max-parallel", "1");
    const costs = await costsOf(user);
    await user.run("delete", "grid-2");
    assert.deepEqual([(await listedBy(user)).sort(), await costsOf(user)], [["grid-1", "grid-3"], costs]);
    await user.run("fetch", "grid-3", "--to", "third");
    assert.equal(user.read("third/output/dose"), "enormous\n");
    assert.equal((await user.json<DeletionReport>("delete", "grid")).deleted.length, 2);
    assert.deepEqual([await listedBy(user), await costsOf(user)], [[], costs]);
    assert.doesNotMatch(await user.run("list"), /grid|not been downloaded/);
    assert.deepEqual([...storedChunks().difference(before), ...filesWith(user.stateDir, "enormous")], []);
  });

  it("refuses while a run needs the files, and releases a kept machine", async () => {
    const before = storedChunks();
    const { user } = await network.consumer();
    await user.run("run", user.task("base", "echo 1 > /output/model", { keep: "10m" }));
    const inputs = ["run://base/model"];
    await user.run(
      "run",
      user.task("reader", `echo begun; ${HOLD}`, { inputs, resources: { cpu: 2 } }),
      "--detach",
    );
    await user.untilLogged("reader", /begun/);
    assert.match(await failureOf(user, "delete", "base", "--yes"), /reader needs the files of base/);
    await user.run("stop", "reader");
    assert.match(await failureOf(user, "delete", "base", "reader"), /kept machine of base will be released/);
    await user.run("delete", "base", "reader");
    assert.deepEqual([await listedBy(user), [...storedChunks().difference(before)]], [[], []]);
  });

  it("leaves a run that has resumed from the deleted one whole", async () => {
    const { user } = await network.consumer();
    const count = "n=$(($(cat $CHECKPOINT_DIR/n || echo 0) + 1)); echo $n | tee $CHECKPOINT_DIR/n /output/n";
    const file = user.task("chain", `${count}; echo step $n loss 0.$n`);
    await user.run("run", file, "--to", "first");
    const { taskId } = await user.json<{ taskId: Hex }>("show", "chain");
    await user.run("run", file, "--to", "second", "--resume");
    await user.run("delete", taskId);
    assert.match(await user.run("show", "chain"), /loss/);
    await user.run("run", file, "--to", "third", "--resume");
    assert.equal(user.read("third/output/n"), "3\n");
  });

  it("is not undone by the machine that launched the run, if that was off meanwhile", async () => {
    await using run = await startCounter(network, counter("asleep"));
    const { user, consumer } = run;
    await run.switchOff();
    await consumer.release(await run.record());
    const laptop = user.otherMachine();
    await costsOf(laptop);
    await laptop.run("delete", "asleep");
    assert.doesNotMatch(await user.run("list"), /not been downloaded/);
    assert.match(await failureOf(user, "attach", "asleep"), /has deleted the run/);
    await user.run("delete", "asleep");
    assert.equal((await consumer.session.market.runs(consumer.session.key.account.address)).length, 1);
  });

  it("deletes with a key that was replaced, and for an allowance, but not for its parent", async () => {
    const before = storedChunks();
    const { user: owner, session } = await network.consumer();
    // A local market's own key cannot be replaced.
    owner.write({ "market/network.json": JSON.stringify(session.market.network) });
    await owner.run("account", "key", "--export", owner.path("key"));
    const user = owner.otherMachine().with({ env: { DEKUPER_NETWORK: owner.path("market/network.json") } });
    await user.run("account", "key", "--import", owner.path("key"));
    await user.run("allowance", "give", "ada", "5", "--export", "ada.key");
    const ada = owner.otherMachine().with({ env: { DEKUPER_KEY: user.path("ada.key") } });
    await Promise.all([user, ada].map((one) => one.run("run", one.task("check", "echo 1 > /output/one"))));
    const { taskId } = await user.json<{ taskId: Hex }>("show", "check");
    assert.match(await failureOf(ada, "delete", taskId, "--yes"), /belongs to the account/);
    await user.run("account", "key", "--rotate");
    assert.equal((await user.json<DeletionReport>("delete", "check", "ada/check")).deleted.length, 2);
    assert.deepEqual([...storedChunks().difference(before)], []);
  });

  it("lets a program delete a run that it has just stopped", async () => {
    const before = storedChunks();
    const { user, session } = await network.consumer();
    const run = await session.dekuper.run(user.path(user.task("brief", HOLD)), { to: user.path("got") });
    await run.stop();
    await session.dekuper.delete(run.id, { force: true });
    await until("the confirmation", async () => (await session.dekuper.retryDeletions()).length === 0);
    await assert.rejects(run.overview(), /was deleted on/);
    assert.deepEqual([...storedChunks().difference(before)], []);
  });

  it("deletes a managed run with its controller, and one from another machine", async () => {
    const before = storedChunks();
    const { user } = await network.consumer();
    await user.run("run", user.task("night", "echo 1 > /output/model", { budget: 5 }), "--managed");
    await user.run("run", user.task("desk", "echo 2 > /output/model"), "--to", "desk");
    await costsOf(user);
    const laptop = user.otherMachine();
    assert.match(await failureOf(laptop, "delete", "desk"), /files of desk have not been downloaded/);
    await laptop.run("delete", "desk");
    await until("the controller's end", async () => (await user.start("delete", "night").ended) === 0);
    assert.deepEqual([await listedBy(user), [...storedChunks().difference(before)]], [["desk"], []]);
  });
});
