/** A long history costs no reads: neither of orders that are over, nor of records that are closed. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { createMarket } from "@dekuper/client";
import { connect, runFolder } from "@dekuper/client/node";
import { taskIdOf } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { addEarlierRuns } from "../../../../bench/earlier-runs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { PAGE_SIZE } from "../../src/chain/task-book.ts";
import { logFolder } from "../../src/node/log-folder.ts";
import { fullAccountOf } from "../../src/run/account-view.ts";
import { newRecord } from "../../src/run/phase.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { aRun, aSpec } from "../builders.ts";
import { startTestChain } from "../chain.ts";
import { anOffer, registerNode } from "../operator.ts";

const chain = await startTestChain();
after(() => chain.stop());
const { network } = chain;
const node = await registerNode(chain, chain.deployer.address, anOffer({ addresses: [] }));
const random = () => bytesToHex(crypto.getRandomValues(new Uint8Array(32)));

async function aConsumer() {
  const account = await chain.account({ balance: 100 });
  const hire = async (): Promise<Hex> => {
    const order = { specDigest: random(), label: random(), duration: 3_600, prepaid: 60 };
    const taskId = taskIdOf(network.deployment, account.address, order);
    await account.market.createTask(order, [await node.quote(taskId, 3_600_000n)]);
    return taskId;
  };
  return { ...account, hire };
}

describe("the orders of an account", () => {
  it("come from the store once they are over, until a reorg, and are what the chain has", async () => {
    const { address, hire } = await aConsumer();
    const folder = scratchFolder();
    const open = () => createMarket({ network, logStore: logFolder(folder) });
    const same = async () =>
      deepEqual(await open().runs(address), await createMarket({ network }).runs(address));
    const [running, reverted] = [await hire(), await hire()];
    for (let at = 0; at < 16; at++) await node.complete(await hire(), random());
    const id = await chain.control.snapshot();
    await node.complete(reverted, random());
    await same();
    await node.claim(running, random());
    await hire();
    await same();

    const file = join(folder, `runs-${address.toLowerCase()}.json`);
    writeFileSync(file, readFileSync(file, "utf8").replace(/"paid":"\d+"/g, '"paid":"7"'));
    equal((await open().runs(address)).filter(({ paid }) => paid === 7n).length, 17);
    await chain.control.revert({ id });
    await chain.pass(5);
    await same();
    equal((await open().runs(address)).at(-2)?.state, "running");
    writeFileSync(file, readFileSync(file, "utf8").replace(/"paid":"\d+"/, '"paid":"soon"'));
    await same();
  });

  it("are read from the chain once, and from the store once, if several callers ask at the same time", async (t) => {
    const account = await chain.account({ balance: 100 });
    await addEarlierRuns(chain, account, PAGE_SIZE + 10);
    const logStore = logFolder(scratchFolder());
    const [load, save] = [t.mock.method(logStore, "load"), t.mock.method(logStore, "save")];
    for (const _ of ["without a cache", "with it"]) {
      const market = createMarket({ network, logStore });
      const lists = await Promise.all([1, 2, 3].map(() => market.runs(account.address)));
      for (const runs of lists) equal(new Set(runs.map(({ taskId }) => taskId)).size, PAGE_SIZE + 10);
    }
    const countOf = ({ mock }: typeof load | typeof save) =>
      mock.calls.filter((call) => call.arguments[0].startsWith("runs-")).length;
    deepEqual([countOf(load), countOf(save)], [2, 1]);
  });
});

/** An account with 20 closed runs on a machine that is gone, which a first command has seen. */
async function aHistory() {
  const consumer = await aConsumer();
  const stateFolder = scratchFolder();
  const open = async () => {
    const dekuper = await connect({ network, key: consumer.key, stateFolder });
    return Object.assign(dekuper, { account: fullAccountOf(dekuper) });
  };
  const { account, folder } = await open();
  const runOn = (taskId: Hex) => ({
    ...aRun({ taskId }),
    ...{ taskId, orders: [taskId], consumer: consumer.address, spec: aSpec({ keep: 900 }) },
  });
  const save = async (name: string, taskId: Hex, more: Partial<RunRecord> = {}) => {
    const fields = { id: random(), consumer: consumer.address, name, createdAt: Date.now(), revision: 1 };
    const record = newRecord({ ...fields, run: runOn(taskId), isClosed: true, ...more });
    await account.host.store.save(record);
    return record;
  };
  const gone = random();
  const old: RunRecord[] = [];
  for (let round = 1; round <= 20; round++) old.push(await save(`old-${round}`, gone, { round }));
  deepEqual(await account.recent(), []);
  const recentNames = async () => (await (await open()).account.recent()).map(({ name }) => name).sort();
  return { ...consumer, open, folder, old: old as [RunRecord], save, runOn, recentNames };
}

describe("the records of an account", () => {
  it("are read only if they are open or chosen, with the last run of their machine", async () => {
    const { open, folder, old, save, recentNames } = await aHistory();
    await save("open", random(), { isClosed: undefined });
    const index = join(folder, "records", "index");
    writeFileSync(index, readFileSync(index, "utf8").replace('"old-1"', '"from-the-index"'));
    const chosen = await (await open()).account.recent((heads) =>
      heads.filter(({ name }) => name === "from-the-index"),
    );
    deepEqual(chosen.map(({ name }) => name).sort(), ["old-1", "old-20", "open"]);
    deepEqual(chosen.at(-1)?.run, old[0].run);
    writeFileSync(index, '{"version":1,"own":[1]}');
    deepEqual(await recentNames(), ["open"]);
    rmSync(index);
    deepEqual(await recentNames(), ["open"]);
  });

  it("count again when this release opens one, an earlier one adds one, or a newer one writes one", async () => {
    const { open, folder, old, save, runOn, recentNames } = await aHistory();
    const { account: other } = await open();
    await other.recent();
    await save("revived", random(), { id: old[0].id, isClosed: undefined });
    equal((await other.recent())[0]?.name, "revived");
    const former = runOn(random());
    await runFolder(folder).save({ ...former, spec: { ...former.spec, name: "released" } });
    deepEqual(await recentNames(), ["released", "revived"]);
    writeFileSync(join(folder, "records", `${old.at(-1)?.id}.json`), '{"version":99}');
    await rejects((await open()).account.listRecent(undefined, true), { code: "VERSION_UNSUPPORTED" });
  });

  it("show the same active runs as the whole list, also a closed one whose order is not over", async () => {
    const { open, save, hire } = await aHistory();
    const [kept, foreign] = [await hire(), await hire()];
    const warmUntil = Math.floor(Date.now() / 1000) + 900;
    for (const round of [1, 2, 3]) await save(`kept-${round}`, kept, { round, warmUntil });
    const { account } = await open();
    const recent = await account.listRecent((heads) => heads.filter(({ name }) => name === "kept-1"));
    for (const runs of [recent, await account.listRecent(), await account.list()])
      deepEqual(
        runs.flatMap(({ isActive, id }) => (isActive ? id : [])).sort(),
        [`${kept}-3`, foreign].sort(),
      );
    ok(recent.find(({ name }) => name === "kept-1")?.isSuperseded);
    equal(recent.length, 3);
  });
});
