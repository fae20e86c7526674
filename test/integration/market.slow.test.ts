/**
 * A task's failures, in one market with a real chain and three real clusters. Tests run side by side as long as
 * each one harms only a provider of its own. Choose some with `--test-name-pattern`.
 */

import assert from "node:assert/strict";
import { after, describe } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { testChainOutage, testMoneyRunningOut } from "./chain.ts";
import { testClusterFailures } from "./cluster-failures.ts";
import { testLostProvider } from "./lost-provider.ts";
import { testCutOff, testTwoProviders } from "./providers.ts";
import { testResumeElsewhere } from "./resume.ts";
import { testTorch } from "./training.ts";

const network = await TestMarket.open({ providers: 3, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());
const [first, second, third] = network.record.providers;
assert.ok(first && second && third);
const trainer = await network.consumer();

describe("a market", { timeout: 1_800_000 }, () => {
  describe("side by side", { concurrency: true }, () => {
    describe("at a provider of their own", { concurrency: 1 }, () => {
      testClusterFailures(network, third);
      testTorch(trainer, third);
    });
    describe("two providers", { concurrency: 1 }, () => {
      testTwoProviders(network, first, second);
      testResumeElsewhere(network, first, second);
    });
  });

  // These concern the whole market, and the last ones change it for good.
  testChainOutage(network);
  testLostProvider(network, second, first); // with fewer GPUs, a share of its machine costs least
  testCutOff(network, first, third);
  testMoneyRunningOut(network, first);
});
