/** `together.ts` checks the JSON keys of the new command and of the new daemon, each with its released counterpart. */
import { it } from "node:test";
import { MixedMarket } from "./mixed-market.ts";
import { releases } from "./releases.ts";
import { assertOffers } from "./snapshots.ts";
import { runTour } from "./tours.ts";
import { checkout } from "./version.ts";

it("the new command gives all released JSON keys with the new daemon", { timeout: 1_800_000 }, async () => {
  await using market = await MixedMarket.open(checkout);
  const keys = await runTour(market, checkout, market.current);
  for (const release of releases) assertOffers(release, "json-run", keys);
});
