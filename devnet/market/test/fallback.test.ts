import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KubernetesError } from "@dekuper/kubernetes";
import { noProgress } from "../../../packages/provision/src/progress.ts";
import { withLightFallback } from "../src/fallback.ts";
import type { ModeFlags } from "../src/mode.ts";

/** Returns the modes that were tried, and the details that were printed in between. */
async function startFailingWith(error: Error, flags: ModeFlags = {}): Promise<string[]> {
  const events: string[] = [];
  const progress = { ...noProgress, detail: (line: string) => void events.push(line) };
  await withLightFallback(
    async ({ mode }) => {
      events.push(mode);
      if (mode === "kubernetes") throw error;
    },
    { mode: "kubernetes", progress },
    flags,
  );
  return events;
}

describe("when the embedded Kubernetes fails", () => {
  const noMirror = new KubernetesError("IMAGE_FAILED", "no mirror", { hint: "name one" });

  it("the start gives the cause, and continues with a light market", async () => {
    assert.deepEqual(await startFailingWith(noMirror), ["kubernetes", "no mirror", "name one", "light"]);
  });

  it("the start fails if a flag needs Kubernetes", async () => {
    for (const flags of [{ kubernetes: true }, { kubeconfig: ["file"] }, { rpcUrl: "http://127.0.0.1" }])
      await assert.rejects(startFailingWith(noMirror, flags), noMirror);
  });

  it("the start fails if the cause is a wrong setting or a bug", async () => {
    for (const error of [new KubernetesError("SETTING_INVALID", "no such version"), new TypeError("bug")])
      await assert.rejects(startFailingWith(error), error);
  });
});
