import assert from "node:assert/strict";
import { it } from "node:test";
import { useStandInDriver } from "./driver/stand-in.ts";
import { testFailedInstall } from "./failed-install.ts";
import { cardsIn, LIST_CARDS, testOwnCards, up, WORKSTATION } from "./own-cards.ts";

await useStandInDriver();

it("the embedded Kubernetes without NVIDIA's toolkit", async () => {
  await useStandInDriver({ cards: WORKSTATION });
  await using market = await up({ isRoot: true });
  assert.equal(market.record.network.light, undefined);
  await testOwnCards(market, LIST_CARDS);
});

it("an install of torch that fails names its cause, costs nothing, and is tried again", async () => {
  await testFailedInstall({ isRoot: true });
});

it("with NVIDIA's toolkit, a task gets its card from NVIDIA's CDI file", async () => {
  await useStandInDriver({ cards: WORKSTATION, hasToolkit: true });
  await using market = await up({ isRoot: true, providers: 1 });
  // Only NVIDIA's hook updates the loader's cache.
  const script = `${LIST_CARDS}; /sbin/ldconfig -p | grep libcuda`;
  const { log } = await market.result(
    await market.start({ script, more: { template: "pytorch" }, resources: { gpu: 1 } }),
  );
  assert.equal(cardsIn(log).length, 1, log);
  assert.match(log, /RTX 4090.*libcuda\.so\.1/s);
});
