import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { connect } from "@dekuper/client/node";
import { type Hex, pad } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { locateVolumes, projectOf } from "../../src/data/volumes/project.ts";
import { volumeKeysOf } from "../../src/model/volume-keys.ts";
import { fullAccountOf } from "../../src/run/account-view.ts";
import { tombstoneOf } from "../../src/run/deletion/tombstone.ts";
import { findExpiringVolumes } from "../../src/run/expiring-volumes.ts";
import { newRecord } from "../../src/run/phase.ts";
import { recordVolumeRemoval } from "../../src/run/volume-records.ts";
import { aNetwork, aRun, aSpec } from "../builders.ts";
import { key } from "../watch-builders.ts";

const DAY = 86_400;
const consumer = key.account.address;
const DATA = { project: "llm", kind: "named", name: "data" } as const;

/** An account with one ended run, which has saved a volume that was to stay for a week. */
async function machine(t: TestContext) {
  const account = fullAccountOf(await connect({ network: aNetwork(), key, stateFolder: scratchFolder() }));
  const now = account.now();
  const id: Hex = pad("0x1");
  const named = [{ name: "data", lastSavedAt: now, keptUntil: now + 7 * DAY }];
  const volumes = { project: "llm", isCached: false, named };
  const {
    leases: [lease = assert.fail()],
    ...rest
  } = aRun({ taskId: id });
  const run = { ...rest, consumer, leases: [{ ...lease, volumes }] };
  const end = { kind: "succeeded", words: "", at: now } as const;
  await account.create(
    newRecord({ id, consumer, name: "train", createdAt: now * 1000, run, end, isClosed: true }),
  );
  const [listed = assert.fail()] = await volumeKeysOf(key, lease.node, volumes);
  /** When the node says that the volume expires. Undefined if it lacks it. */
  const node: { keptUntil?: number | undefined; isSilent?: boolean } = {};
  const ask = async () => {
    if (node.isSilent) throw new Error("no answer");
    const { keptUntil } = node;
    return { volumes: keptUntil ? [{ id: listed.id, label: listed.label, bytes: 1, keptUntil }] : [] };
  };
  const market = {
    runs: async () => [{ taskId: id, orderedAt: 1, leases: [{ ...lease, state: "completed" }] }],
  };
  const access = { key, links: { ask }, market, runs: account.access().runs };
  t.mock.method(account, "access", () => access);
  const daysLeft = async (withinSeconds?: number) =>
    (await findExpiringVolumes(account, { withinSeconds })).map(({ keptUntil }) => (keptUntil - now) / DAY);
  const deleteRun = () =>
    account.update(id, (record) => tombstoneOf(record, { runId: id, at: now, leases: [] }));
  return { account, access, node, now, daysLeft, deleteRun };
}

describe("a volume's expiry", () => {
  it("has its provider's date, or the recorded one while that does not answer", async (t) => {
    const { node, now, daysLeft } = await machine(t);
    assert.deepEqual(await daysLeft(), []);
    node.keptUntil = now + 9 * DAY;
    assert.deepEqual([await daysLeft(), await daysLeft(3 * DAY)], [[9], []]);
    node.isSilent = true;
    assert.deepEqual(await daysLeft(), [7]);
  });

  it("is announced, and then missed by a launch, although its run has been deleted", async (t) => {
    const { account, access, node, now, daysLeft, deleteRun } = await machine(t);
    await deleteRun();
    node.keptUntil = now + 7 * DAY;
    assert.deepEqual(await daysLeft(), [7]);

    node.keptUntil = undefined;
    const lostSaveAt = async () => {
      const project = projectOf("llm", { volumes: { data: "/data" } }, key, undefined);
      const task = await locateVolumes({ project, spec: aSpec() }, access as never);
      return task.project.named[0]?.lostSaveAt;
    };
    assert.equal(await lostSaveAt(), now);
    await recordVolumeRemoval(account, [DATA]);
    assert.equal(await lostSaveAt(), undefined);
  });
});
