import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseRef } from "@dekuper/protocol";
import type { ClusterDriver } from "../../../src/cluster/driver.ts";
import { LeaseProbe } from "../../../src/monitoring/doctor/lease-probe.ts";

describe("the doctor's test lease", () => {
  it("gives up with the cluster's reason if its pod stays pending", async (t) => {
    const leases: object[] = [];
    const driver = {
      prepare: async ({ taskId }: LeaseRef) =>
        leases.push({ taskId, stage: "pending", message: "No sandbox." }),
      observe: async () => leases,
    };
    const probe = new LeaseProbe(driver as unknown as ClusterDriver, {
      image: `localhost/agent@sha256:${"ab".repeat(32)}`,
      isolation: "user-namespace",
      startSeconds: 0,
    });
    await assert.rejects(probe.run(t.signal), { message: "The test pod did not start: No sandbox." });
  });

  it("waits longer for an image that is on its way, and not for one that cannot be pulled", async (t) => {
    const startThrough = (...states: object[]) => {
      const order = { taskId: "" };
      const driver = {
        prepare: async ({ taskId }: LeaseRef) => Object.assign(order, { taskId }),
        observe: async () => [{ ...order, stage: "pending", ...states.shift() }],
      };
      const program = { command: ["true"], memoryMiB: 64, pullSeconds: 3_600 };
      const options = { image: `localhost/torch@sha256:${"ab".repeat(32)}`, startSeconds: 0, program };
      return new LeaseProbe(driver as unknown as ClusterDriver, options).start(t.signal);
    };
    await startThrough({}, {}, { stage: "ready" });
    await assert.rejects(startThrough({}, { reason: "ErrImagePull" }), {
      details: { reason: "ErrImagePull" },
    });
  });
});
