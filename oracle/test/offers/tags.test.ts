import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { TagResolver } from "../../src/offers/tags.ts";

const digest = `sha256:${"ab".repeat(32)}`;

function aResolver() {
  const state = { nowMs: 0, asked: [] as string[] };
  const tags = new TagResolver({
    clock: { now: () => state.nowMs },
    imageHosts: ["docker.io"],
    fetch: async ({ pathname }) => {
      state.asked.push(pathname);
      const status = pathname.includes("absent") ? 404 : 200;
      return { status, headers: { "docker-content-digest": digest }, body: "" };
    },
  });
  return { state, tags };
}

describe("a node that looks up tags", () => {
  it("asks only the registries that it takes images from, once for each tag", async () => {
    const { state, tags } = aResolver();
    const images = ["python:3.13", "python:3.13", "absent:1", "registry.example/app:1"];
    assert.deepEqual(await Promise.all(images.map((image) => tags.resolve(image))), [
      { digest },
      { digest },
      { refused: { reason: "image-missing" } },
      { refused: { reason: "image-host", needs: "registry.example" } },
    ]);
    assert.deepEqual(state.asked, ["/v2/library/python/manifests/3.13", "/v2/library/absent/manifests/1"]);
  });

  it("asks for 30 tags a minute at most", async () => {
    const { state, tags } = aResolver();
    for (let tag = 0; tag < 30; tag++) await tags.resolve(`python:${tag}`);
    assert.deepEqual(await tags.resolve("python:new"), { refused: { reason: "image-unchecked" } });
    state.nowMs += 60_000;
    assert.deepEqual(await tags.resolve("python:new"), { digest });
  });
});
