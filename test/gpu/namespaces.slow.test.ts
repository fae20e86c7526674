import assert from "node:assert/strict";
import { it } from "node:test";
import { uuidOf } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { cardsIn, LIST_CARDS, testCudaImage, testOwnCards, up, WORKSTATION } from "./own-cards.ts";

await useStandInDriver({ cards: WORKSTATION });

it("a light market with namespaces, without root", async () => {
  await using market = await up();
  assert.equal(market.record.network.light, "namespaces");
  await testOwnCards(market, LIST_CARDS);
  await testCudaImage(market);
});

it("under WSL, a task gets the shared device, and its card in CUDA_VISIBLE_DEVICES", async () => {
  await useStandInDriver({ cards: WORKSTATION, isWsl: true });
  await using market = await up({ providers: 1, env: { DEKUPER_REAL_GPUS: "2" } });
  const script = "test -c /dev/dxg && echo $CUDA_VISIBLE_DEVICES";
  const { log } = await market.result(await market.start({ script, resources: { gpu: 1 } }));
  assert.deepEqual(cardsIn(log), [uuidOf(2)]);
});
