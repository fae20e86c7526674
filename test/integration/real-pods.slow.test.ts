/** What needs the real torch image or a real container, on one Kubernetes cluster. */

import { after, describe, it } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { testTypedCommands } from "./as-typed.ts";
import { surviveHang } from "./hangs.ts";
import { testOutcomes } from "./outcomes.ts";
import { testSlurmScripts } from "./slurm.ts";
import { testTorchCheck } from "./torch-check.ts";
import { testTorchExamples } from "./training.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

describe("on real pods", { concurrency: 4, timeout: 1_800_000 }, () => {
  it("a blocked data loader is named beside a thread that keeps logging, and its run continues from its checkpoint", async () => {
    const { user } = await network.consumer();
    await surviveHang(user, "loader", { env: { KEEPS_LOGGING: "1" } });
  });

  testSlurmScripts(network);
  testTorchCheck(network);
  testTorchExamples(network);
  testTypedCommands(network);
  testOutcomes(network);
});
