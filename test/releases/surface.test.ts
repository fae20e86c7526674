import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { releases } from "./releases.ts";
import { assertOffers, keysOf, missingFacts } from "./snapshots.ts";
import { exportsOf, surfaces } from "./surface.ts";
import { checkout } from "./version.ts";

describe("the checkout", () => {
  for (const [name, factsOf] of Object.entries(surfaces))
    it(`has all ${name.replace("-", " ")} of every release`, async () => {
      const facts = await factsOf(checkout);
      for (const release of releases) assertOffers(release, name, facts);
    });
});

it("the next snapshot promises neither the internal entries nor internal members", async () => {
  const facts = await exportsOf(checkout, { isPromisedOnly: true });
  assert.ok(facts.includes("@dekuper/client: type RunHandle.logs"));
  assert.deepEqual(
    facts.filter((fact) => /\/internal:|Dekuper\.read$/.test(fact)),
    [],
  );
});

describe("a snapshot of JSON keys", () => {
  const promised = keysOf({ paid: "5", folder: null, files: [{ size: 1 }] });

  it("accepts more keys, and a value in place of null", () => {
    const offered = keysOf({ paid: "7", folder: "out", files: [{ size: 2, mode: 0 }], why: "idle" });
    assert.deepEqual(missingFacts(promised, offered), []);
  });

  it("finds a renamed key, a lost key and another type", () => {
    assert.deepEqual(missingFacts(promised, keysOf({ paid: 7, files: [{ bytes: 2 }] })), [
      ".paid = string",
      ".folder",
      ".files[].size = number",
    ]);
  });
});
