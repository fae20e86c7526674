import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { connect } from "@dekuper/client/node";
import { DekuperError, type RequestOf } from "@dekuper/protocol";
import { type Address, type Hex, toHex } from "viem";
import { scratchFolder, writeFiles } from "../../../../protocol/test/scratch.ts";
import type { RunSummary } from "../../../src/chain/runs.ts";
import type { Run } from "../../../src/model/run.ts";
import { originOf } from "../../../src/node/origin.ts";
import { fullAccountOf } from "../../../src/run/account-view.ts";
import { deletedMembersOf } from "../../../src/run/deletion/deleted-members.ts";
import { newRecord } from "../../../src/run/phase.ts";
import type { Origin, RunRecord, StoredTask } from "../../../src/run/record.ts";
import { address, aNetwork, aRun, aSpec } from "../../builders.ts";
import { key } from "../../watch-builders.ts";

const consumer = key.account.address;
const idOf = (number: number): Hex => `0x${toHex(number, { size: 4 }).slice(2).repeat(8)}`;
const DAY = 86_400;

/** An account whose chain is a list, and whose providers note what they are asked to delete. */
async function machine(t: TestContext) {
  const dekuper = await connect({ network: aNetwork(), key, stateFolder: scratchFolder() });
  const account = fullAccountOf(dekuper);
  const [{ market, links }] = account.signers;
  const began = account.now() - 3_600;
  const orders: RunSummary[] = [];
  const world = { asked: [] as string[], silent: new Set<Address>(), later: 0 };
  t.mock.method(account, "now", () => began + 3_600 + world.later);
  t.mock.method(market, "check", async () => undefined);
  t.mock.method(market, "runs", async () => orders.toReversed());
  t.mock.method(account, "overview", async (record: RunRecord) =>
    (await account.listAll()).find((run) => run.record?.id === record.id),
  );
  t.mock.method(dekuper.allowances, "list", async () => []);
  t.mock.method(links, "ask", async (node: Address, _: string, { runs }: RequestOf<"delete">) => {
    world.asked.push(...runs.map(({ taskId, round }) => `${Number(taskId.slice(0, 10))}#${round}`));
    if (world.silent.has(node)) throw new DekuperError("PEER_UNREACHABLE", "No route.");
    return { pending: [] };
  });
  /** Places order `number` at the node of that number, and returns its lease. It runs for ten minutes. */
  const order = (number: number) => {
    const { leases, order } = aRun({
      taskId: idOf(number),
      node: address(number),
      provider: `farm-${number}`,
    });
    const billing = {
      state: "completed",
      paid: 600n,
      ratePerHour: 3_600n,
      endedAt: began + number + 600,
    } as const;
    const { taskId, index, node } = leases[0] as Run["leases"][number];
    const onChain = [{ taskId, index, node, ...billing }];
    orders.push({ taskId, consumer, order, orderedAt: began + number, ...billing, leases: onChain });
    return leases[0] as Run["leases"][number];
  };
  /** Stores a run that has succeeded, by default on an order of its own. */
  const add = async (number: number, run: Partial<Run> = {}, more: Partial<RunRecord> = {}) => {
    const id = idOf(number);
    const leases = run.leases ?? [order(number)];
    const spec = aSpec({ salt: id, ...run.spec });
    return account.create(
      newRecord({
        ...{ id, consumer, name: `run-${number}`, createdAt: (began + number) * 1000 },
        origin: { again: `dekuper run --env COHORT=ward-${number}-only` },
        run: { ...aRun(), taskId: id, orders: [id], consumer, leases, ...run, spec },
        end: { kind: "succeeded", words: "", at: began + 600 },
        isClosed: true,
        isDelivered: true,
        ...more,
      }),
    );
  };
  const costs = async () => (await dekuper.listBilled()).map(({ name, cost }) => `${name} ${cost}`).sort();
  return { dekuper, world, began, order, add, costs };
}

describe("deleting a run", () => {
  it("reaches the provider that it left, and that of a move that was called off", async (t) => {
    const { dekuper, world, order, add } = await machine(t);
    const [left, , last] = [order(1), order(2), order(3)];
    const former = [{ ...left, site: 0, isMoved: true }];
    await add(1, { orders: [1, 2, 3].map(idOf), leases: [last], former });
    deepEqual(await dekuper.delete("run-1"), { deleted: [{ id: idOf(1), name: "run-1" }], pending: [] });
    deepEqual([world.asked.sort(), await dekuper.list()], [["1#1", "2#1", "3#1"], []]);
    for (const text of ["run-1", idOf(1), idOf(3).slice(0, 10)])
      await rejects(dekuper.attach(text), /run-1 \(0x00000001\) was deleted on/);
  });

  it("names a kept machine's run by its number at each provider, and changes no other run's cost", async (t) => {
    const { dekuper, world, began, order, add, costs } = await machine(t);
    const [first, second] = [order(1), order(2)];
    const kept = { taskId: idOf(1), spec: aSpec({ keep: 60 }), orders: [idOf(1)], leases: [first] };
    const moved = {
      ...kept,
      orders: [1, 2].map(idOf),
      leases: [second],
      former: [{ ...first, site: 0, isMoved: true }],
    };
    const rerun = (lease: number, after: number) => ({
      taskId: idOf(lease),
      at: began + after,
      extendedSeconds: 0,
    });
    await add(1, kept);
    await add(5, { ...moved, rerun: rerun(1, 100) }, { round: 2, reuses: idOf(1) });
    await add(6, { ...moved, rerun: rerun(2, 300), round: 2 }, { round: 3, reuses: idOf(5) });
    const before = await costs();
    for (const [name, asked] of [
      ["run-6", ["2#2"]],
      ["run-5", ["1#2", "2#1"]],
      ["run-1", ["1#1"]],
    ] as const) {
      await dekuper.delete(name);
      deepEqual([world.asked.splice(0).sort(), await costs()], [asked, before]);
    }
  });

  it("needs force or a confirmation for a result that is not downloaded, and for a checkpoint", async (t) => {
    const { dekuper, world, add } = await machine(t);
    await add(1, {}, { isDelivered: undefined });
    await add(2, {}, { saved: { hasCheckpoint: true, hasFiles: true } });
    await add(3);
    const all = ["run-1", "run-2", "run-3"];
    await rejects(
      dekuper.delete(all),
      /files of run-1 have not been downloaded.*checkpoint of run-2 will be lost/,
    );
    await rejects(dekuper.delete(all, { confirm: () => Promise.reject(new Error("No.")) }), /No\./);
    deepEqual([world.asked, (await dekuper.list()).length], [[], 3]);
    equal((await dekuper.delete(all, { force: true })).deleted.length, 3);
  });

  it("deletes nothing if a name is empty or unknown, or if a waiting run would resume from it", async (t) => {
    const { dekuper, world, add } = await machine(t);
    await add(1);
    await add(2);
    await rejects(dekuper.delete(""), { code: "USAGE" });
    await rejects(dekuper.delete(["run-1", "typo"]), /no run called typo/);
    const waiting = { run: undefined, end: undefined, isClosed: undefined, terms: { waits: true } };
    await add(3, { leases: [] }, { ...waiting, resumes: idOf(2) });
    await rejects(dekuper.delete(["run-1", "run-2"]), /run-3 needs the files of run-2/);
    await rejects(dekuper.delete("run-3"), /run-3 is active/);
    deepEqual(world.asked, []);
  });

  it("asks a silent provider again at growing intervals, until it confirms or its time limits have passed", async (t) => {
    const { dekuper, world, add } = await machine(t);
    for (const number of [1, 2]) {
      await add(number);
      world.silent.add(address(number));
    }
    const { pending } = await dekuper.delete("run-1");
    const runs = [{ id: idOf(1), name: "run-1" }];
    deepEqual(pending, [{ node: address(1), provider: "farm-1", runs, reason: "It does not answer." }]);
    const requestsAt = async (later: number): Promise<number> => {
      Object.assign(world, { later, asked: [] });
      deepEqual(await dekuper.retryDeletions({ isBackground: true }), pending);
      return world.asked.length;
    };
    for (const [later, requests] of [
      [10, 0],
      [600, 1],
      [900, 0],
      [1_200, 1],
    ] as const)
      equal(await requestsAt(later), requests, `after ${later} s`);
    await dekuper.delete("run-2");
    world.silent.delete(address(2));
    deepEqual(await dekuper.retryDeletions(), pending);
    world.later = 62 * DAY;
    deepEqual(await dekuper.retryDeletions(), []);
  });

  it("leaves the command line in no file, and the code only while another run has the same", async (t) => {
    const { dekuper, add } = await machine(t);
    const { folder } = dekuper;
    const task = { spec: aSpec(), written: { archive: "shared" } } as RunRecord["task"];
    for (let number = 1; number <= 20; number++) await add(number, {}, number <= 2 ? { task } : {});
    writeFiles(folder, { "sources/shared.zip": "code", [`supervisors/${idOf(1)}.log`]: "ward-1-only" });
    const traces = () =>
      globSync("**/*", { cwd: folder }).filter(
        (path) =>
          statSync(join(folder, path)).isFile() && readFileSync(join(folder, path)).includes("ward-1-only"),
      );
    await dekuper.findRunOrGroup("run-1");
    ok(traces().includes("records/index"));
    await dekuper.delete("run-1");
    deepEqual([traces(), existsSync(join(folder, "sources/shared.zip"))], [[], true]);
    await dekuper.delete("run-2");
    ok(!existsSync(join(folder, "sources/shared.zip")));
  });

  it("leaves the newest of the other runs as the default, however many newer ones are deleted", async (t) => {
    const { dekuper, add } = await machine(t);
    for (let number = 1; number <= 8; number++) await add(number, {}, { name: "train" });
    await dekuper.delete([2, 3, 4, 5, 6, 7, 8].map(idOf));
    for (const text of ["", "train"]) equal((await dekuper.find(text)).id, idOf(1));
    await rejects(dekuper.delete("train"), { hint: /give its id: 0x00000001$/ });
  });
});

describe("the name of a script", () => {
  const project = () => ({
    ...originOf(join(scratchFolder({ ".git/config": "[core]" }), "train.task.yaml")),
    derivedName: "train",
  });
  function enter(t: TestContext, { project = "" }: Origin): void {
    const before = process.cwd();
    t.after(() => process.chdir(before));
    process.chdir(project);
  }

  it("means no run of another project, however often it is typed", async (t) => {
    const { dekuper, add } = await machine(t);
    const [one, two, three] = [project(), project(), project()];
    await add(1, {}, { name: "train", origin: one });
    await add(2, {}, { name: "train", origin: two });
    enter(t, three);
    for (const verb of ["delete", "attach", "find"] as const)
      await rejects(dekuper[verb]("train"), { code: "NOT_FOUND", hint: /give its id: 0x00000002$/ });
    await rejects(dekuper.attach(""), /This project has no runs/);
    process.chdir(one.project ?? "");
    for (let time = 1; time <= 3; time++)
      deepEqual((await dekuper.delete("train")).deleted, [{ id: idOf(1), name: "train" }]);
    await rejects(dekuper.find("train"), /0x00000001\) was deleted/);
    equal((await dekuper.find(idOf(2).slice(0, 10))).id, idOf(2));
  });

  it("is not used up by a deletion in another project", async (t) => {
    const { dekuper, add } = await machine(t);
    const [one, two] = [project(), project()];
    await add(1, {}, { name: "train", origin: one });
    await add(2, {}, { name: "train", origin: two });
    enter(t, two);
    await dekuper.delete("train");
    process.chdir(one.project ?? "");
    deepEqual((await dekuper.delete("train")).deleted, [{ id: idOf(1), name: "train" }]);
  });

  it("does not move on to a newer run that got the same name elsewhere", async (t) => {
    const { dekuper, add } = await machine(t);
    const one = project();
    await add(1, {}, { name: "train", origin: one });
    await add(2, {}, { name: "train", origin: { ...project(), derivedName: "main" } });
    enter(t, one);
    await dekuper.delete(idOf(1));
    await rejects(dekuper.delete("train"), { hint: /give its id: 0x00000002$/ });
  });
});

describe("the relatives of a deleted run", () => {
  it("keep the curve and the total of their training, until the last of them is deleted", async (t) => {
    const { dekuper, add } = await machine(t);
    for (const number of [1, 2, 3]) {
      const log = `step ${2 * number - 1} loss 0.${number}\nstep ${2 * number} loss nan accuracy 0.5\n`;
      const folder = scratchFolder({ log, "output/model": "" });
      await add(number, {}, { folder, resumes: number > 1 ? idOf(number - 1) : undefined });
    }
    const training = async () => {
      const { runs, cost } = await dekuper.read(await dekuper.find("run-3")).training();
      const read = (wanted: string[]) =>
        Promise.all(runs.map(({ run }) => dekuper.read(run).metrics(wanted)));
      return {
        cost,
        curves: await read([]),
        asked: (await read(["accuracy"])).map((one) => one.get("accuracy")),
      };
    };
    const retained = async () =>
      (await fullAccountOf(dekuper).records()).filter(({ deletion }) => deletion?.curves).length;
    const before = await training();
    deepEqual([before.cost, before.curves.map((one) => one.get("loss")?.length)], [1_800n, [2, 2, 2]]);
    for (const name of ["run-2", "run-1"]) {
      await dekuper.delete(name);
      deepEqual(await training(), before);
    }
    equal(await retained(), 2);
    await dekuper.delete("run-3");
    equal(await retained(), 0);
  });

  it("keep its cost and its failure in their sweep", async (t) => {
    const { dekuper, add, began } = await machine(t);
    for (const number of [1, 2]) {
      const trial = { sweepId: "rates", sweep: "fit", number, values: { LR: `${number}` } };
      const end = { kind: number === 1 ? "failed" : "succeeded", words: "", at: began } as const;
      await add(number, {}, { name: `fit-${number}`, trial, end });
    }
    await dekuper.delete("fit-1");
    deepEqual(deletedMembersOf(await dekuper.listBilled(), "rates", []), { cost: 600n, ends: ["failed"] });
  });

  it("are named in a question if they could no longer be repeated", async (t) => {
    const { dekuper, add } = await machine(t);
    for (const number of [1, 2]) await add(number);
    const follower = aSpec({ inherits: { run: idOf(2), ancestors: [idOf(1), idOf(2)] } });
    await add(3, {}, { task: { spec: follower } as StoredTask });
    const sources: StoredTask["sources"] = [{ from: `run://${idOf(3)}/model`, to: "model" }];
    await add(4, {}, { task: { spec: aSpec(), sources } as StoredTask });
    for (const [name, needs] of [
      ["run-1", "run-3"],
      ["run-2", "run-3"],
      ["run-3", "run-4"],
    ] as const)
      await rejects(
        dekuper.delete(name),
        new RegExp(`Without the files of ${name}, ${needs} can no longer be repeated`),
      );
    equal((await dekuper.delete(["run-2", "run-3", "run-4"])).deleted.length, 3);
  });
});
