import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import { hasQuorum } from "../../../src/peers/mesh/sites.ts";

it("exactly one half of a partition goes on if one provider is enough", async () => {
  const halves = ["west", "east"] as const;
  const runs = fc
    .array(fc.constantFrom(...halves, "finished", "gone"))
    .map((others) => [...halves, ...others])
    .chain((sites) => fc.shuffledSubarray(sites, { minLength: sites.length }));
  await fc.assert(
    fc.property(runs, (sites) => {
      const seenFrom = (half: string) =>
        sites.map((site) => {
          if (site === "finished" || site === "gone") return site;
          return site === half ? "linked" : "unreachable";
        });
      assert.notEqual(hasQuorum(seenFrom("west"), 1), hasQuorum(seenFrom("east"), 1));
    }),
  );
});
