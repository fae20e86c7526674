/** A training on Gloo that hangs in real pods is reported with its stacks, and restarted. `bench/` has the times. */

import { after, describe, it } from "node:test";
import { TestMarket } from "../kit/market.ts";
import { HANGS, type HangKind, surviveHang } from "./hangs.ts";

const network = await TestMarket.open({ providers: 1, images: ["busybox", "torch"] });
after(() => network[Symbol.asyncDispose]());

describe("a run that hangs", { concurrency: true }, () => {
  for (const [kind, { title }] of Object.entries(HANGS))
    it(`names the rank and the line of ${title}, and continues from its checkpoint`, async (t) => {
      const { user } = await network.consumer();
      t.diagnostic(
        JSON.stringify(await surviveHang(user, kind as HangKind, kind === "native" ? { workers: 3 } : {})),
      );
    });
});
