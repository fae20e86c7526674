import assert from "node:assert/strict";
import { after, describe } from "node:test";
import { NetworkFixture } from "../lib/network-fixture.ts";
import { testKeptMachine, testNextRun } from "./next-run.ts";

const network = await NetworkFixture.open({ providers: 2, images: ["busybox"] });
after(() => network[Symbol.asyncDispose]());
const [first, second] = network.record.providers;
assert.ok(first && second);

describe("a project", { concurrency: true, timeout: 1_200_000 }, () => {
  testNextRun(network, first, second);
  testKeptMachine(network, second);
});
