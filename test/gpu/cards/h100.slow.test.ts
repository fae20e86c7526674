import { it } from "node:test";
import { H100 } from "../driver/cards.ts";
import { useStandInDriver } from "../driver/stand-in.ts";
import { up } from "../own-cards.ts";
import { addRuntime } from "../runtime/build.ts";
import { INDEX_HOSTS, ONCE_PER_IMAGE, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [H100, H100] });

it("an H100 in a light market, whichever compiler the machine has", async () => {
  await using market = await up({ providers: 1, hosts: INDEX_HOSTS });
  await addRuntime(market.user.project, H100);
  await testPrograms(market.user, { omit: ONCE_PER_IMAGE });
});
