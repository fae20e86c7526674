import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { mergeLeaseStates } from "../../src/chain/leases.ts";
import { hired, T0 } from "../leases/plan/builders.ts";

const absent = (at: number) => ({ kind: "absent", at }) as const;

describe("what several RPCs say of a lease", () => {
  it("counts only if all that answer say the same", () => {
    assert.deepEqual(mergeLeaseStates([hired(), hired()]), hired());
    assert.deepEqual(mergeLeaseStates([hired(), absent(T0)]), { kind: "unknown" });
    assert.deepEqual(mergeLeaseStates([hired(), { kind: "over" }]), { kind: "unknown" });
    assert.deepEqual(mergeLeaseStates([]), { kind: "unknown" });
  });

  it("has the least money that an RPC shows; if it is the same, what the highest head shows", () => {
    const rich = hired({ fundedUntil: T0 + 99_999 });
    assert.deepEqual(mergeLeaseStates([rich, hired()]), hired());
    assert.deepEqual(mergeLeaseStates([hired({ paidUntil: T0 + 9 }), hired()]), hired({ paidUntil: T0 + 9 }));
  });

  it("is absent only up to the lowest head", () =>
    assert.deepEqual(mergeLeaseStates([absent(T0 + 9), absent(T0)]), absent(T0)));
});
