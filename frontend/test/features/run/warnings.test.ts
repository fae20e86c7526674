import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunStatus, Token, Usage } from "@dekuper/protocol";
import { aRun } from "../../../../packages/client/test/builders.ts";
import { statusWarningsOf } from "../../../features/run/warnings.ts";

const now = 10_000;
const idle = { samples: [[now, 1_800, 0, 0]] } as unknown as Usage;

function warnings(
  site: Partial<RunStatus>,
  { isSimulated = false, isRecipe = false, usage = idle } = {},
): string {
  const status = { phase: "running", attempt: 1, workers: ["running"], ...site } as RunStatus;
  return statusWarningsOf({
    run: { taskId: aRun().taskId, leases: [], ratePerHour: 2_000_000n },
    view: { status, sites: [status], usage },
    spec: { env: isRecipe ? { RECIPE: "chat" } : {} },
    token: { symbol: "dUSD", decimals: 6 } as Token,
    isSimulated,
    now,
  }).join("\n");
}

describe("a running run's warnings", () => {
  it("name an idle or unused GPU only if it is real", () => {
    assert.equal(warnings({}), "GPUs idle for 30m: 1.00 dUSD spent.");
    assert.match(warnings({ isGpuUnused: true }), /^The steps advance[^\n]*$/);
    for (const site of [{}, { isGpuUnused: true } as const])
      assert.equal(warnings(site, { isSimulated: true }), "");
  });

  it("advise a change of the script or its settings only to somebody who has a script", () => {
    const site = {
      overdueSince: now - 900,
      slowCopy: { seconds: 134, limitSeconds: 120, isNotice: false },
      isGpuUnused: true,
    } as const;
    assert.match(warnings(site), /dekuper-commit.*grace: 5m.*CUDA/s);
    assert.equal(
      warnings(site, { isRecipe: true }),
      "A restart would lose the last 15m.\nThe run trains without its GPU. Move it to another provider.",
    );
  });
});
