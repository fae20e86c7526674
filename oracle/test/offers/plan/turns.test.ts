import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  CLIENT_INACTIVE_SECONDS,
  MAX_PENDING_ORDERS_PER_ACCOUNT,
  planLeaseAdmission,
  type UnpaidLease,
} from "../../../src/offers/plan/turns.ts";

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
