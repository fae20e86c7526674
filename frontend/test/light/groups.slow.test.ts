/** Sweeps, lists and their deletion in the app, at real daemons. */

import { after } from "node:test";
import { openAppMarket } from "../app-market.ts";
import { testCommandList } from "./groups/command-list.ts";
import { testDeleting } from "./groups/deleting.ts";
import { testSweeps } from "./groups/sweeps.ts";

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const market = await openAppMarket(stack, { mode: "light", providers: 2 });

testSweeps(market);
testCommandList(market);
testDeleting(market);
