import assert from "node:assert/strict";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { KubeConfig } from "@kubernetes/client-node";
import { withCluster } from "../../../src/monitoring/doctor/doctor.ts";

/** Runs tests that never end, and call no cluster. */
async function hang(options: object) {
  await using folder = await mkdtempDisposable(join(tmpdir(), "doctor-"));
  const config = new KubeConfig();
  config.loadFromClusterAndUser(
    { name: "a", server: "https://127.0.0.1:1", skipTLSVerify: false },
    { name: "b" },
  );
  const kubeconfig = join(folder.path, "kubeconfig");
  await writeFile(kubeconfig, config.exportConfig());
  await withCluster({ kubeconfig, agentImage: "agent", ...options }, (_, signal) =>
    sleep(600_000, undefined, { signal }),
  );
}

describe("the doctor's total timeout", () => {
  it("leaves time for calls, and says what took too long", async () => {
    await assert.rejects(hang({ startSeconds: 0, callSeconds: 0.25 }), {
      code: "CLUSTER_UNREACHABLE",
      message: "The cluster's tests did not end within 1.5 s.",
    });
  });

  it("is not blamed for Ctrl-C", async () => {
    await assert.rejects(hang({ signal: AbortSignal.abort() }), { name: "AbortError" });
  });
});
