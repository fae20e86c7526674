import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  closedTo,
  destinationSchema,
  destinationSets,
  namesOf,
  parseTaskFile,
  refusalWords,
} from "../../src/index.ts";

const task = (network: string) =>
  parseTaskFile(`name: a\nimage: b/c:1\nresources: { duration: 1h }\nnetwork: ${network}\n`).network;

describe("what a task may reach", () => {
  it("is names, patterns and sets", () => {
    assert.deepEqual(task(`[huggingface, "*.example.org", packages.example.net]`), [
      "huggingface",
      "*.example.org",
      "packages.example.net",
    ]);
    assert.deepEqual([task('["*"]'), task("github")], [["*"], ["github"]]);
    for (const [name, names] of Object.entries(destinationSets))
      for (const word of [name, ...names]) assert.ok(destinationSchema.safeParse(word).success, word);
  });

  it("cannot be an address, a URL, a port or a pattern inside a name", () => {
    for (const word of [
      "10.0.0.1",
      "2130706433",
      "https://example.org",
      "example.org:443",
      "a.*.org",
      "",
      "*.",
      "Ä.org",
    ])
      assert.throws(
        () => task(JSON.stringify([word])),
        { code: "TASK_FILE_INVALID", message: /expected names such as example.org/ },
        word,
      );
  });

  it("includes the API at CoreWeave with wandb, and no other host of that company", () => {
    for (const host of ["api.wandb.ai", "forge.coreweave.com", "api.forge.coreweave.com"])
      assert.equal(closedTo([host], ["wandb"]), undefined, host);
    assert.equal(closedTo(["api.coreweave.com"], ["wandb"])?.needs, "api.coreweave.com");
  });

  it("stands for names, also those of the provider's own sets", () => {
    const sets = { mirror: ["pypi.example.net"], github: ["elsewhere.example.net"] };
    assert.deepEqual(namesOf(["mirror", "a.org", "a.org", "unknown"], sets), ["pypi.example.net", "a.org"]);
    assert.deepEqual(namesOf(["github"], sets), destinationSets.github);
  });
});

describe("a provider that limits what tasks reach", () => {
  it("takes tasks whose destinations it allows, in whatever form", () => {
    const allowed = [
      "huggingface",
      "*.example.org",
      "wandb.ai",
      "*.wandb.ai",
      "*.coreweave.com",
      "storage.googleapis.com",
      "mirror",
    ];
    for (const word of [
      "huggingface",
      "hf.co",
      "cdn-lfs.hf.co",
      "a.b.example.org",
      "*.a.example.org",
      "wandb",
      "mirror",
    ])
      assert.equal(closedTo([word], allowed), undefined, word);
    for (const word of ["*", "example.org", "github", "*.org", "unknown"])
      assert.equal(closedTo(["huggingface", word], allowed)?.needs, word);
  });

  it("allows every public name by default, and says what it does not allow", () => {
    assert.equal(closedTo(["*", "github", "example.org"]), undefined);
    assert.equal(closedTo(undefined, []), undefined);
    const misfit = closedTo(["wandb"], []);
    assert.equal(
      misfit && refusalWords(misfit),
      "needs to reach wandb on the Internet, the node allows nothing",
    );
  });

  it("names the sets that a node knows if a word is neither one of them nor a host", () => {
    const misfit = closedTo(["huggingfce"], ["*", "mirror"]);
    assert.equal(
      misfit && refusalWords(misfit),
      "huggingfce is neither a host's name nor one of the sets conda, github, huggingface, nvidia, pytorch, wandb, mirror",
    );
  });
});
