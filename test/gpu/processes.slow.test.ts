import assert from "node:assert/strict";
import { it } from "node:test";
import { useStandInDriver } from "./driver/stand-in.ts";
import { LIST_CARDS, testOwnCards, up, WORKSTATION } from "./own-cards.ts";

await useStandInDriver({ cards: WORKSTATION });

it("a light market with plain processes, without root", async () => {
  await using market = await up({ env: { DEKUPER_LIGHT_ISOLATION: "none" } });
  assert.equal(market.record.network.light, "processes");
  // Without the variable, CUDA finds all cards.
  await testOwnCards(market, `printenv CUDA_VISIBLE_DEVICES || ${LIST_CARDS}`);
});
