/** Writes the snapshots of a release from its own code: `node test/releases/snapshot.ts VERSION`. */
import { MixedMarket } from "./mixed-market.ts";
import { moveTour } from "./move-tour.ts";
import { firstRelease, releases } from "./releases.ts";
import { writeSnapshot } from "./snapshots.ts";
import { exportsOf, surfaces } from "./surface.ts";
import { accountTour, retireTour, runTour, twoProvidersTour } from "./tours.ts";
import { versionOf } from "./version.ts";

/** A resumed run has these keys only until its provider copies a later save, so a tour cannot count on them. */
const DEPENDS_ON_TIMING = /^(fetch|run --resume): \.earlierSave/;

const release = releases.find(({ version }) => version === process.argv[2]);
if (release === undefined) {
  console.error(
    `Name a release of test/releases/releases.ts: ${releases.map(({ version }) => version).join(", ")}.`,
  );
  process.exit(2);
}
const version = await versionOf(release);
const promised = { ...surfaces, exports: (of: typeof version) => exportsOf(of, { isPromisedOnly: true }) };
for (const [name, factsOf] of Object.entries(promised)) writeSnapshot(release, name, await factsOf(version));

await using market = await MixedMarket.open(version);
const tours = {
  "json-run": runTour(market, version, market.released),
  "json-two-providers": twoProvidersTour(market, version),
  "json-account": accountTour(market, version, market.released),
  ...(release !== firstRelease && { "json-move": moveTour(market, version, version) }),
};
await Promise.allSettled(Object.values(tours)); // the market must outlive all of them
for (const [name, keys] of Object.entries(tours))
  writeSnapshot(
    release,
    name,
    [...(await keys)].filter((key) => !DEPENDS_ON_TIMING.test(key)),
  );
writeSnapshot(release, "json-retire", await retireTour(market, version, market.released));
