/** Failures on real pods: of a worker, of the parts of a cluster, and of the chain. */

import { after } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { testChainOutage } from "./chain.ts";
import { testClusterFailures } from "./cluster-failures.ts";

const network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

testClusterFailures(network, network.provider(0));
testChainOutage(network);
