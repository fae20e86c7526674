/** What the app shows and downloads of a run at a real daemon. */

import { after } from "node:test";
import { openAppMarket } from "../app-market.ts";
import { testLateResult } from "./results/late-result.ts";
import { describeOutputs } from "./results/outputs.ts";
import { testRecord } from "./results/record.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openAppMarket(stack, { mode: "light", providers: 1, images: ["busybox", "torch"] }, [
  { provider: "=1+1 <b id=hit>Halle</b>", region: "<img id=hit src=x>" },
]);

describeOutputs(market);
testLateResult(market);
testRecord(market);
