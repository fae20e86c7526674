/** Failures on real pods: of a worker, of the parts of a cluster, of the chain and of a whole provider. */

import { after } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { testChainOutage } from "./chain.ts";
import { testClusterFailures } from "./cluster-failures.ts";
import { testLostProvider } from "./lost-provider.ts";

const network = await TestMarket.open({ providers: 3, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

testClusterFailures(network, network.provider(2));
testChainOutage(network);
testLostProvider(network, network.provider(1), network.provider(0)); // with fewer GPUs, a share of its machine costs least
