import assert from "node:assert/strict";
import { it } from "node:test";
import { RTX_5090 } from "../driver/cards.ts";
import { useStandInDriver } from "../driver/stand-in.ts";
import { up } from "../own-cards.ts";
import { writeShortTune } from "../programs/list.ts";
import { addRuntime, RUNTIME_FLAGS } from "../runtime/build.ts";
import { INDEX_HOSTS, ONCE_PER_IMAGE, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [RTX_5090, RTX_5090] });

it("an RTX 5090 in a local market on Kubernetes", async () => {
  await using market = await up({ isRoot: true, providers: 1, hosts: [...INDEX_HOSTS, "huggingface.co"] });
  const { user } = market;
  await addRuntime(user.project, RTX_5090);
  await testPrograms(user, { omit: ONCE_PER_IMAGE });

  await it("`dekuper tune` with a pretrained model", async () => {
    assert.match(await user.run(...writeShortTune(user.project), ...RUNTIME_FLAGS), /on 1x GPU/);
    const { before, after } = JSON.parse(user.read("tuned/output/report.json")).scores;
    assert.ok(after.loss < before.loss, JSON.stringify({ before, after }));
  });
});
