import { deepEqual } from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunSummary } from "@dekuper/client";
import { providerRecordsOf } from "../../../src/lease/order/provider-records.ts";
import { address } from "../../builders.ts";

const node = address(1);
const run = (state: string) => ({ leases: [{ node, state, endedAt: 1_000 }] }) as unknown as RunSummary;

describe("a provider's record", () => {
  it("follows the newer of two runs that ended in the same second", () => {
    const recordOf = (...runs: RunSummary[]) => providerRecordsOf(runs, 2_000).get(node);
    deepEqual(recordOf(run("completed"), run("left")), { runs: 2, failed: 1, isPassedOver: false });
    deepEqual(recordOf(run("left"), run("completed")), { runs: 2, failed: 1, isPassedOver: true });
  });
});
