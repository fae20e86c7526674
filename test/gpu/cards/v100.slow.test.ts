import { it } from "node:test";
import { V100 } from "../driver/cards.ts";
import { removeCompilers, useStandInDriver } from "../driver/stand-in.ts";
import { up } from "../own-cards.ts";
import { addRuntime } from "../runtime/build.ts";
import { INDEX_HOSTS, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [V100, V100] });

it("a V100 in a light market, on a machine without a compiler", async () => {
  await using market = await up({ providers: 1, hosts: INDEX_HOSTS });
  await addRuntime(market.user.project, V100);
  removeCompilers();
  await testPrograms(market.user, { skips: ["trl"] });
});
