import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError, type JobRef, type RunNote } from "@dekuper/protocol";
import { base64 } from "@scure/base";
import { type Hex, keccak256, stringToBytes, toHex } from "viem";
import { noteKeyOf } from "../../../src/data/fetch-note.ts";
import { Dekuper } from "../../../src/run/dekuper.ts";
import { memoryHost } from "../../../src/run/memory/host.ts";
import { newRecord } from "../../../src/run/phase.ts";
import { aRun, aSpec } from "../../builders.ts";
import { key } from "../../watch-builders.ts";

const GROUP = "0b7e3c52-6f1d-4a89-9c35-2d8f4e7a1b60";
const SUBMISSION = { at: 5_000, size: 5, launches: 5, stops: 0, project: "0x01" };
const idOf = (job: number): Hex => keccak256(toHex(job));

function aNote(job: number, more: Partial<RunNote> = {}): RunNote {
  const { image, workers, resources } = aSpec();
  return {
    ...{ image, workers, resources, command: "eval", env: [], name: `evals-${job}` },
    ...(job > 1 && { job: { number: job, id: idOf(job), specDigest: idOf(job) } }),
    trial: { sweepId: GROUP, sweep: "evals", values: {}, number: job, isList: true, submission: SUBMISSION },
    ...more,
  };
}

/** A machine with only the key, and one order of 100 seconds on which three jobs have failed, at one unit a second. */
function anotherMachine(noteOf: (job: number) => RunNote = aNote) {
  const host = memoryHost();
  const start = Math.floor(host.clock.now() / 1000) - 200;
  const { taskId, order, leases } = aRun();
  const money = { state: "completed", ratePerHour: 3_600n, paid: 100n, endedAt: start + 100 } as const;
  const lease = { ...(leases[0] ?? assert.fail()), ...money };
  const mined = { taskId, order, consumer: key.account.address, orderedAt: start, ...money, leases: [lease] };
  const node = { handOvers: [start + 10, start + 30], deleted: [] as number[], isSilent: false, asked: 0 };
  const ask = async (_: unknown, channel: string, { job = 1 }: JobRef) => {
    node.asked++;
    if (node.isSilent) throw new DekuperError("PEER_UNREACHABLE", "The node does not answer.");
    if (channel === "jobs") return node;
    const statement = { outcome: "NonZeroExit", exitCode: 1, startedAt: start, endedAt: start + 9 };
    if (channel === "status") return { phase: "over", attempt: 1, workers: [], result: { statement } };
    const { bytes } = await noteKeyOf(key, lease).seal(stringToBytes(JSON.stringify(noteOf(job))));
    return { note: base64.encode(bytes) };
  };
  const market = {
    check: async () => undefined,
    runs: async () => [mined],
    publicClient: { getBalance: async () => 0n },
  };
  const dekuper = new Dekuper(host, [{ key, market, links: { ask } } as never]);
  const list = async (): Promise<string[]> =>
    (await dekuper.list()).map(({ name, cost, end }) => `${name} ${cost} ${end?.kind}`).sort();
  return { host, node, dekuper, list };
}

describe("another machine's order", () => {
  it("is listed as its jobs, whose node is asked only once", async () => {
    const { node, dekuper, list } = anotherMachine();
    assert.deepEqual(await list(), ["evals-1 10 failed", "evals-2 20 failed", "evals-3 70 failed"]);
    const { asked } = node;
    const { cost, notStarted } = await dekuper.findGroup("evals");
    assert.deepEqual([cost, notStarted.count, node.asked], [100n, 2, asked]);
    assert.partialDeepStrictEqual(await dekuper.listGroups(), [{ size: 5, failed: 3, cost: 100n }]);
    assert.deepEqual(await dekuper.local.unsupervised(), []);
  });

  it("does not give a deleted job's cost to its neighbours", async () => {
    const { node, list } = anotherMachine();
    node.deleted = [2];
    assert.deepEqual(await list(), ["evals-1 10 failed", "evals-3 70 failed"]);
  });

  it("costs the same in all, whatever times its node reports", async () => {
    const { node, dekuper } = anotherMachine();
    node.handOvers = [2 ** 31, 0];
    assert.equal((await dekuper.findGroup("evals")).cost, 100n);
  });

  it("stays one run while its node is silent, which the next listing does not wait for", async () => {
    const { node, dekuper } = anotherMachine();
    node.isSilent = true;
    for (const _ of [1, 2]) assert.partialDeepStrictEqual(await dekuper.list(), [{ cost: 100n }]);
    assert.equal(node.asked, 1);
  });

  it("cannot name a file or replace a record through its notes", async () => {
    const trial = { sweepId: "../../key", sweep: "evals", values: {} };
    const { host, dekuper } = anotherMachine((job) => aNote(job, { name: `../${job}`, trial }));
    const own = newRecord({ id: idOf(2), consumer: key.account.address, name: "mine", createdAt: 1 });
    await host.store.save(own);
    const listed = await dekuper.list();
    assert.deepEqual(listed.map(({ name, sweep }) => `${name} ${sweep}`).sort(), [
      "___1 undefined",
      "___3 undefined",
    ]);
    assert.deepEqual(await host.store.load(own.id), own);
  });
});
