import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { deprecationsOf } from "./editor.ts";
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

it("an editor strikes through only legacy names of the SDK, and names a current successor of each", async () => {
  const facts = (await exportsOf(checkout)).join("\n");
  const exported = [...facts.matchAll(/^(@dekuper\/client\S*): (?:value|type) ([\w.]+)$/gm)].map(
    ([, entry = "", name = ""]) => [entry, name] as const,
  );
  const notices = deprecationsOf(
    checkout.folder,
    exported.filter(([, name]) => !name.includes(".")),
  );
  assert.equal(notices.get("@dekuper/client: stopRun"), "Use `RunHandle.stop`.");

  const sourceOf = (file: string) =>
    ["src", "src/node"]
      .map((folder) => readFileSync(join(checkout.folder, "packages/client", folder, file)))
      .join("");
  const current = new Set(sourceOf("index.ts").match(/\w+(?=[\w\s,]*\} from)/g));
  assert.equal(notices.size, sourceOf("legacy.ts").match(/@deprecated/g)?.length);
  for (const [deprecated, notice] of notices) {
    const [entry = "", name = ""] = deprecated.split(": ");
    assert.ok(!entry.endsWith("/internal") && !current.has(name), `${deprecated} is no legacy name`);
    assert.match(notice, /`/, `${deprecated} names no successor`);
    for (const [, successor, owner = ""] of notice.matchAll(/`((\w+)[\w.]*)`/g))
      assert.ok(
        current.has(owner) && exported.some(([, each]) => each === successor),
        `${successor} is no current name`,
      );
  }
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
