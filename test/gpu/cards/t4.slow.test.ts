import { it } from "node:test";
import { T4 } from "../driver/cards.ts";
import { useStandInDriver } from "../driver/stand-in.ts";
import { up } from "../own-cards.ts";
import { addRuntime } from "../runtime/build.ts";
import { INDEX_HOSTS, testPrograms } from "./on-card.ts";

await useStandInDriver({ cards: [T4, T4] });

it("a T4 in a local market on Kubernetes, without NVIDIA's toolkit", async () => {
  await using market = await up({ isRoot: true, providers: 1, hosts: INDEX_HOSTS });
  await addRuntime(market.user.project, T4);
  await testPrograms(market.user, { skips: ["trl"] });
});
