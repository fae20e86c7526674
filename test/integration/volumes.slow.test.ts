/** Runs that meet in one volume. `packages/client/test/data/volumes/volume-saves.test.ts` has the rules. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killWorker } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { foundIn, SHOW, textOf, VolumeUser } from "./volume-user.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light" });
after(() => network[Symbol.asyncDispose]());
const [first, second] = network.record.providers as [LocalProvider, LocalProvider];

const aUser = async () => new VolumeUser(await network.consumer());
const inOneLine = (text: string) => text.replace(/\s+/g, " ");

describe("a volume", { concurrency: 3, timeout: 1_800_000 }, () => {
  it("keeps a writer's last save beside readers at both providers", async () => {
    const user = await aUser();
    const writer = await user.hold("writer", first, "echo early > state", "echo final > state");
    await user.untilSaved();
    const [near, far] = await Promise.all([user.hold("near", first, SHOW), user.hold("far", second, SHOW)]);
    await user.release("writer", writer);
    for (const text of await Promise.all([user.release("near", near), user.release("far", far)]))
      assert.deepEqual([foundIn(text), /Conflict/.test(text)], ["state=early", false]);
    const current = (await user.copies()).filter(({ isOutdated }) => !isOutdated);
    assert.deepEqual(
      current.map(({ node }) => node),
      [first.operator.address],
    );
    assert.equal(await user.look(second), "state=final");
  });

  it("merges parallel writers, keeps both sides of a conflict, and says where they are", async () => {
    const user = await aUser();
    await user.look(first, "echo 0 > best; echo 0 > gone; yes large | head -c 9000000 > large");
    const [one, two] = await Promise.all([
      user.hold("one", first, "echo 1 > one; echo same > both; rm gone", "echo 1 > best"),
      user.hold("two", second, "echo 2 > two; echo same > both", "echo 2 > best"),
    ]);
    await user.release("one", one);
    const told = /\/data\/best has the later side, and \/data\/(best\.conflict-0x\w{8}) the earlier/;
    const [, copy] = told.exec(inOneLine(await user.release("two", two))) ?? assert.fail(two.stderr());
    const list = await textOf(user.dekuper("volume", "list"));
    assert.match(inOneLine(list), new RegExp(`data \\(conflict\\).* ${copy} the earlier`));
    const next = await textOf(user.start("next", first, SHOW));
    assert.match(inOneLine(next), told);
    assert.equal(foundIn(next), `best=2 ${copy}=1 both=same large=large one=1 two=2`);
    assert.deepEqual((await user.copies())[0]?.conflicts, [{ path: "best", copy }]);

    await user.look(second, `mv ${copy} best`);
    assert.equal(await user.look(second), "best=1 both=same large=large one=1 two=2");
    const copies = await user.copies();
    assert.deepEqual(
      copies.map(({ isOutdated, conflicts }) => [isOutdated, conflicts]),
      [
        [false, undefined],
        [true, undefined],
      ],
    );
    const pins = () => readdirSync(join(second.nodeDir, "state", "blobs", "pins"));
    await until("only the last save is left", () => {
      return pins().filter((name) => name.includes(`volume-${copies[0]?.id}`)).length === 1;
    });
  });

  it("is up to date on a kept machine, after a run at another provider", async () => {
    const user = await aUser();
    await user.look(first, "echo 1 > first; echo 1 > gone", "--keep", "20m");
    await textOf(user.start("prepare", second, "echo 2 > added; rm gone"));
    const again = await textOf(user.start("look", first, `${SHOW}; echo 3 > third`, "--json"));
    assert.match(again, /"round": 2/);
    assert.equal(await user.look(second), "added=2 first=1 third=3");
  });

  it("comes back with its last save in a new pod, after the tree that the run began with has gone", async () => {
    const user = await aUser();
    await user.look(first, "echo 0 > far");
    const run = await user.hold("train", second, `${SHOW}; echo 1 > near`);
    await until("a save at the second provider", async () => (await user.copies()).length === 2);
    const runs = await user.consumer.session.runs.all();
    await killWorker(network, runs.find(({ spec }) => spec.name === "train") ?? assert.fail(), 0);
    await run.until(/^holding$.*^holding$/ms);
    assert.equal(foundIn(await user.release("train", run)), "far=0 near=1");
  });
});

describe("another worker's files in a volume", { concurrency: true }, () => {
  const fillVolume = async (script: string) => {
    const { user } = await network.consumer();
    const task = user.task("fill", script, { workers: 2, volumes: { data: "/data" } });
    return user.start("run", task, "--yes", "--wait");
  };

  it("make a result incomplete if the first worker's copy lacks them", async () => {
    const run = await fillVolume("echo rows >/data/shard-$NODE_RANK");
    await run.until(/The result is incomplete: it lacks worker-1:\S*\/data\/shard-1/);
    assert.equal(await run.ended, 1);
  });

  it("are no loss if each worker downloads the same file, and keeps its own log", async () => {
    const run = await fillVolume("echo rows >/data/corpus; echo done >/data/rank-$NODE_RANK.log");
    assert.equal(await run.ended, 0);
  });
});
