import assert from "node:assert/strict";
import { it } from "node:test";
import { useStandInDriver } from "./driver/stand-in.ts";
import { LIST_CARDS, NEWEST, TORCH_TASK, testOwnCards, up, WORKSTATION } from "./own-cards.ts";

await useStandInDriver({ cards: WORKSTATION });

it("a light market with plain processes, without root", async () => {
  await using market = await up({ env: { DEKUPER_LIGHT_ISOLATION: "none" } });
  assert.equal(market.record.network.light, "processes");
  // Without the variable, CUDA finds all cards.
  await testOwnCards(market, `printenv CUDA_VISIBLE_DEVICES || ${LIST_CARDS}`);

  await it("runs a GPU task on a CUDA torch", async () => {
    const { user } = market;
    const command = `python3 -c 'import torch, torchvision; print("CUDA", torch.version.cuda)'`;
    const log = await user.run("run", user.task("cuda", command, { ...TORCH_TASK, gpu: 1 }), "--wait");
    assert.match(log, new RegExp(`CUDA ${NEWEST.cuda}`));
  });
});
