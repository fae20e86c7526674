/** The app in Chromium, with a chain and real pods. test/provider/guide.slow.test.ts runs it over https. */

import { after } from "node:test";
import { openAppMarket } from "./app-market.ts";
import { testAudit } from "./audit.ts";
import { describeExamples } from "./examples.ts";
import { testHistory } from "./history.ts";
import { describeLosses } from "./losses.ts";
import { testManagedRun } from "./managed.ts";
import { describeOrders } from "./orders.ts";
import { describeResults } from "./results.ts";
import { describeUpgrade } from "./upgrade.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openAppMarket(
  stack,
  [
    { provider: "=1+1 <b id=hit>Halle</b>", region: "<img id=hit src=x>" },
    { provider: "Oslo", region: "Oslo, NO" },
  ],
  ["busybox", "torch", "dekuper"],
);

describeOrders(market);
describeResults(market);
describeExamples(market);
testAudit(market);
describeUpgrade(market);
testHistory(market);
testManagedRun(market);
describeLosses(market);
