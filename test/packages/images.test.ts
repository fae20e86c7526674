import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { readFounding } from "../../scripts/founding/options.ts";
import { readImagesOptions } from "../../scripts/images/options.ts";

describe("npm run images", () => {
  const read = (line: string) => readImagesOptions(line.split(" ").filter(Boolean), "/home");

  it("builds for both architectures, and needs no registry for an archive", () => {
    const options = {
      registry: "ghcr.io/north",
      architectures: ["amd64", "arm64"],
      folder: "/home/dist/images",
    };
    assert.partialDeepStrictEqual(read("ghcr.io/north/"), options);
    assert.equal(read("registry.example.org:5000").registry, "registry.example.org:5000");
    assert.deepEqual(read("--archive --arch arm64 --arch arm64").architectures, ["arm64"]);
  });

  it("names what is wrong", () => {
    for (const [line, message] of [
      ["", /Name a registry/],
      ["ghcr.io/north --check", /--check builds nothing/],
      ["--archive --arch x64", /--arch: got x64, expected amd64 or arm64/],
      ["--archive --version v1", /--version: got v1/],
    ] as const)
      assert.throws(() => read(line), { code: "USAGE", message });
    for (const name of [
      "https://ghcr.io/a",
      "ghcr.io/North",
      "north/a",
      "10.0.0.1:5000",
      "localhost",
      "a.io/b:1",
    ])
      assert.throws(() => read(name), { code: "USAGE", message: /expected a host's name and a path/ }, name);
  });
});

describe("npm run deploy -- --images", () => {
  const [node, agent, other] = ["node", "agent", "other"].map(
    (name) => `a.io/${name}@sha256:${"1".repeat(64)}`,
  );
  const imagesOf = (content: object | string, ...more: string[]) => {
    const text =
      typeof content === "string" ? content : JSON.stringify({ node, agent, chart: "a", ...content });
    const args = ["--name", "labs", "--images", "images.json", ...more];
    return readFounding(args, scratchFolder({ "images.json": text })).images;
  };

  it("names the image with the command only if a task can pull it", () => {
    assert.deepEqual(imagesOf({ access: "public" }), { agent, dekuper: node });
    for (const access of ["private", "archive"]) assert.deepEqual(imagesOf({ access }), { agent });
  });

  it("gives way to --image", () => {
    assert.deepEqual(imagesOf({ access: "private" }, "--image", `agent=${other}`), { agent: other });
  });

  it("refuses images that nobody has pulled, and other files", () => {
    assert.throws(() => imagesOf({}), { code: "USAGE", hint: /--check/ });
    for (const content of [
      "",
      "null",
      "[]",
      { access: "public", agent: "agent:latest" },
      { node: undefined },
    ])
      assert.throws(() => imagesOf(content), { code: "USAGE", message: /does not name the images/ });
    const args = ["--name", "labs", "--images", join(scratchFolder(), "none.json")];
    assert.throws(() => readFounding(args, "/"), { message: /none\.json cannot be read \(ENOENT\)/ });
  });
});
