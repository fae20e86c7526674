import assert from "node:assert/strict";
import { it } from "node:test";
import { pad } from "viem";
import { Capacity } from "../../../src/offers/capacity.ts";
import { QueueService } from "../../../src/offers/queue/queue-service.ts";
import type { LeaseRecord } from "../../../src/storage/journal/leases.ts";
import { aMachine } from "../../task-spec.ts";
import { need } from "./workstation.ts";

const NOW = 1_000_000;
const member = pad("0x1", { size: 20 });

/** Returns which of the `idle` leases are wanted, on a machine whose four GPUs have a lease each. */
async function wantedOf(idle: readonly number[], waiting: readonly object[]): Promise<number[]> {
  const envelope = { ...need(1), duration: 7_200 };
  const leases = [0, 1, 2, 3].map((index) => ({
    taskId: pad("0x1"),
    index,
    consumer: member,
    envelope,
    steps: new Set(["hired"]),
  })) as unknown as LeaseRecord[];
  const journal = { live: () => leases };
  const withGpus = (gpus: number) => [{ ...aMachine(), gpus }];
  const cluster = {
    machines: withGpus(4),
    free: withGpus(0),
    freeWithout: (gone: LeaseRecord[]) => withGpus(new Set(gone.map(({ index }) => index)).size),
  };
  const shared = { journal, endOf: ({ index }: LeaseRecord) => NOW + 1_000 * (4 - index) };
  const seen = leases.map((lease) => ({ ...lease, stage: "running", workers: [{ state: "running" }] }));
  const queue = new QueueService({
    ...shared,
    capacity: new Capacity({
      ...shared,
      driver: { capacity: async () => cluster },
      seen: () => seen,
      clock: { now: () => 1_000 * NOW },
    } as never),
    store: {
      load: () =>
        waiting.map((ticket, at) => ({
          id: pad(`0x${at}`),
          consumer: member,
          member,
          seconds: 9_000,
          since: NOW,
          ...ticket,
        })),
      save: () => undefined,
    },
    accounts: { memberOf: async () => member },
    shares: { total: () => new Map() },
    settings: () => ({}),
    isLab: true,
    now: () => NOW,
    signal: new AbortController().signal,
  } as never);
  return (await queue.wantedOf(idle.map((index) => leases[index] as LeaseRecord))).map(({ index }) => index);
}

it("wants only as many idle machines as let a waiting run start, and spares the first", async () => {
  assert.deepEqual(await wantedOf([2, 0, 1], [{ demand: need(1) }]), [1]);
  assert.deepEqual(await wantedOf([2, 0, 1], [{ demand: need(2) }]), [0, 1]);
  assert.deepEqual(await wantedOf([0, 1], [{ demand: need(1) }, { demand: need(1) }]), [0, 1]);
});

it("wants none for a run that would still wait, needs no GPU, or whose client is away", async () => {
  for (const waiting of [
    [],
    [{ demand: need(3) }],
    [{ demand: need(0) }],
    [{ demand: need(1), isPaused: true }],
  ])
    assert.deepEqual(await wantedOf([0, 1], waiting), []);
});
