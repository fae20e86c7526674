import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  decodeSpec,
  encodeSpec,
  envelopeOf,
  leaseSeconds,
  parseImage,
  pathProblem,
  specDigest,
  type TaskSpec,
} from "../../src/index.ts";
import { spec } from "../builders.ts";

describe("a task's spec", () => {
  it("is read back from its canonical bytes and nothing else", () => {
    const bytes = encodeSpec(spec);
    assert.deepEqual(decodeSpec(bytes, specDigest(spec)), spec);
    const spaced = new TextEncoder().encode(JSON.stringify(spec, null, 1));
    assert.throws(() => decodeSpec(spaced, specDigest(spec)), { code: "MESSAGE_INVALID" });
    assert.throws(() => decodeSpec(bytes, `0x${"00".repeat(32)}`), { code: "BLOB_CORRUPT" });
  });

  it("is refused with reserved variables, an image by tag, or more /dev/shm than memory", () => {
    for (const change of [
      { env: { PET_NNODES: "2" } },
      { env: { NVIDIA_VISIBLE_DEVICES: "all" } },
      { duration: 0 },
      { workers: 513 },
      { grace: 121 },
      { resources: { ...spec.resources, shmMiB: 513 } },
      { image: "torch:latest" },
    ]) {
      const changed = { ...spec, ...change } as TaskSpec;
      assert.throws(() => decodeSpec(encodeSpec(changed), specDigest(changed)), { code: "MESSAGE_INVALID" });
    }
  });

  it("has an envelope that tells a node what to prepare, and nothing of the work", () => {
    const { image, resources, workers, duration } = spec;
    const sizes = { inputBytes: 500, outputBytes: 1000 };
    assert.deepEqual(envelopeOf(spec), { image, resources, workers, duration, ...sizes });
    assert.equal(leaseSeconds(spec), 660);
  });
});

describe("an image reference", () => {
  it("is by digest, with a host name", () => {
    const digest = `sha256:${"0f".repeat(32)}`;
    assert.deepEqual(parseImage(`localhost/busybox@${digest}`), {
      host: "localhost",
      name: "busybox",
      digest,
    });
    assert.equal(parseImage(`ghcr.io/a/b-c@${digest}`).name, "a/b-c");
    for (const bad of [
      "busybox",
      "busybox:1",
      `busybox@${digest}`,
      `10.0.0.1/x@${digest}`,
      `ghcr.io/X@${digest}`,
      "a.b/c@sha256:12",
    ]) {
      assert.throws(() => parseImage(bad), { code: "IMAGE_INVALID" }, bad);
    }
  });
});

describe("a path", () => {
  it("is relative, plain UTF-8", () => {
    for (const good of ["a", "a/b.txt", "..a", "é/ü"]) assert.equal(pathProblem(good), undefined);
    for (const bad of [
      "",
      "/a",
      "a//b",
      "./a",
      "a/..",
      "a\nb",
      "a\u0000",
      "a\u009b2J",
      "\ud800",
      "x".repeat(1025),
    ]) {
      assert.notEqual(pathProblem(bad), undefined, JSON.stringify(bad));
    }
  });
});
