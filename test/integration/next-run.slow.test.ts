import assert from "node:assert/strict";
import { after, describe } from "node:test";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { TestMarket } from "../kit/market.ts";
import { testKeptMachine, testNextRun } from "./next-run.ts";
import { testSplitOnKeptMachine } from "./split.ts";

reuseCommandProcesses();
const network = await TestMarket.open({ mode: "light" });
after(() => network[Symbol.asyncDispose]());
const [first, second] = network.record.providers;
assert.ok(first && second);

describe("a project", { concurrency: true, timeout: 1_200_000 }, () => {
  testNextRun(network, first, second);
  testKeptMachine(network, second);
});

// Afterwards, because a test above counts the large chunks at the first provider.
testSplitOnKeptMachine(network);
