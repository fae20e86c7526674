import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CLIENT_INACTIVE_SECONDS,
  MAX_PENDING_ORDERS_PER_ACCOUNT,
  planLeaseAdmission,
  type UnpaidLease,
} from "../../../src/offers/plan/turns.ts";
import { aGroup } from "../../task-spec.ts";

const NOW = 1_000;
const size = { gpus: 0, gpuModel: "", memoryMiB: 64, storageMiB: 64 };
const node = {
  free: [{ ...size, vCpus: 8, memoryMiB: 8_192, storageMiB: 8_192, count: 1 }],
  owed: [],
  balance: 100n,
};
let orders = 0;
const anOrder = (change: Partial<UnpaidLease> = {}): UnpaidLease => ({
  taskId: `${++orders}`,
  resources: { ...size, shmMiB: 0, vCpus: 1, isolation: "container" },
  workers: 1,
  cost: 10n,
  askedAt: NOW,
  ...change,
});

describe("a further order of an account", () => {
  it("is prepared beside a few others, and waits behind more", () => {
    const others = Array.from({ length: MAX_PENDING_ORDERS_PER_ACCOUNT }, () => anOrder());
    assert.deepEqual(planLeaseAdmission(anOrder(), others.slice(1), node), []);
    assert.equal(planLeaseAdmission(anOrder(), others, node), "wait");
  });

  it("waits unless the balance and the machines suffice for all", () => {
    assert.deepEqual(planLeaseAdmission(anOrder(), [anOrder({ cost: 90n, workers: 7 })], node), []);
    assert.equal(planLeaseAdmission(anOrder(), [anOrder({ cost: 91n })], node), "wait");
    assert.equal(planLeaseAdmission(anOrder(), [anOrder({ workers: 8 })], node), "wait");
  });

  it("displaces a silent one only if that lets it in", () => {
    const silent = anOrder({ workers: 4, askedAt: NOW - CLIENT_INACTIVE_SECONDS });
    assert.deepEqual(planLeaseAdmission(anOrder(), [silent], node), []);
    assert.deepEqual(planLeaseAdmission(anOrder({ workers: 5 }), [silent, anOrder()], node), [silent]);
    assert.equal(planLeaseAdmission(anOrder({ workers: 8 }), [silent, anOrder()], node), "wait");
  });
});

describe("a replica's order", () => {
  const aReplica = (seat: number, change: Partial<UnpaidLease> = {}) =>
    anOrder({ group: aGroup(seat), ...change });
  const plain = (length: number) => Array.from({ length }, () => anOrder());

  it("counts as one together with the others of its group", () => {
    const others = [aReplica(0), aReplica(1)];
    const most = MAX_PENDING_ORDERS_PER_ACCOUNT;
    assert.deepEqual(planLeaseAdmission(aReplica(2), [...others, ...plain(most - 1)], node), []);
    assert.deepEqual(planLeaseAdmission(anOrder(), [...others, ...plain(most - 2)], node), []);
    assert.equal(planLeaseAdmission(anOrder(), [...others, ...plain(most - 1)], node), "wait");
    assert.equal(planLeaseAdmission(aReplica(0), plain(most), node), "wait");
  });

  it("does not count as one with more orders than the group has seats", () =>
    assert.equal(planLeaseAdmission(aReplica(0), [aReplica(0), aReplica(1), aReplica(2)], node), "wait"));

  it("is refused if it would have to wait for a replica, which may be waiting for it", () => {
    const ofAnother = aReplica(0, { group: { ...aGroup(0), id: "0x01" }, workers: 8 });
    for (const other of [aReplica(0, { workers: 8 }), aReplica(0, { cost: 91n }), ofAnother])
      assert.equal(planLeaseAdmission(aReplica(1), [other], node), "refuse");
  });

  it("waits for a plain order, and for an earlier one of its own seat", () => {
    for (const other of [anOrder({ workers: 8 }), aReplica(1, { workers: 8 })])
      assert.equal(planLeaseAdmission(aReplica(1), [other], node), "wait");
  });
});
