import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseRef } from "@dekuper/protocol";
import type { KubernetesApi } from "../../src/cluster/api/kubernetes-api.ts";
import type { ClusterDriver } from "../../src/cluster/driver.ts";
import { LeaseProbe } from "../../src/doctor/lease-probe.ts";

describe("the doctor's test lease", () => {
  it("gives up with the cluster's reason if its pod stays pending", async (t) => {
    const leases: object[] = [];
    const driver = {
      prepare: async ({ taskId }: LeaseRef) =>
        leases.push({ taskId, stage: "pending", message: "No sandbox." }),
      observe: async () => leases,
    };
    const probe = new LeaseProbe(driver as unknown as ClusterDriver, {} as KubernetesApi, {
      image: `localhost/agent@sha256:${"ab".repeat(32)}`,
      isolation: "user-namespace",
      startSeconds: 0,
    });
    await assert.rejects(probe.run(t.signal), { message: "The test pod did not start: No sandbox." });
  });
});
