import assert from "node:assert/strict";
import { it } from "node:test";
import { newSpendingKey } from "@dekuper/client";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { claimName } from "../src/running/name-claim.ts";

it("a command does not wait for ever for a name that another one holds", async () => {
  const session = { folder: scratchFolder(), key: newSpendingKey() };
  const context = { session: async () => session, progress: { step: () => undefined } } as never;
  const release = await claimName(context, "tuning");
  await assert.rejects(claimName(context, "tuning", false, 1), {
    code: "RUN_EXISTS",
    message: /about to order a run called tuning/,
  });
  release();
  (await claimName(context, "tuning", false, 1))();
});
