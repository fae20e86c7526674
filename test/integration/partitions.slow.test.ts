/** Runs that span two real clusters, and what ends a run when time passes. */

import { after } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { testMoneyRunningOut } from "./chain.ts";
import { testCutOff, testTwoProviders } from "./providers.ts";
import { testResumeElsewhere } from "./resume.ts";

const network = await TestMarket.open({ images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());
const [first, second] = [network.provider(0), network.provider(1)];

testTwoProviders(network, first, second);
testResumeElsewhere(network, first, second);
// These move the chain's clock for good.
testCutOff(network, first, second);
testMoneyRunningOut(network, first);
