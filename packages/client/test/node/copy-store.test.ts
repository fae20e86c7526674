import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { copyStoreOf, requireSameCopyStore } from "../../src/node/copy-store.ts";

describe("the copy of a result", () => {
  const HOME = scratchFolder({ ".aws/config": "[profile lab]\nendpoint_url = http://127.0.0.1:9000/\n" });
  const collect = async (copyTo: string, launching: object, collecting: object) =>
    requireSameCopyStore(
      { copyTo, copyStore: await copyStoreOf(copyTo, { HOME, ...launching }) },
      { HOME, ...collecting },
    );

  it("is made by any shell with the launch's profile and endpoint", async () => {
    const lab = { AWS_PROFILE: "lab" };
    await collect("s3://results", lab, {
      ...lab,
      AWS_ENDPOINT_URL: "http://127.0.0.1:9000",
      HF_ENDPOINT: "x",
    });
    await collect("hf://org/model", lab, {});
    await requireSameCopyStore({ copyTo: "s3://results" }, { HOME, ...lab });
  });

  for (const [what, copyTo, launching, collecting, hint] of [
    ["profile", "s3://results", { AWS_PROFILE: "own" }, {}, /set AWS_PROFILE=own, and run/],
    ["endpoint", "s3://results", {}, { AWS_ENDPOINT_URL: "http://127.0.0.1:1" }, /unset AWS_ENDPOINT_URL/],
    ["profile with its endpoint", "s3://results", { AWS_PROFILE: "lab" }, {}, /set AWS_PROFILE=lab/],
    [
      "hub",
      "hf://org/model",
      { HF_ENDPOINT: "http://127.0.0.1:2" },
      {},
      /set HF_ENDPOINT=http:..127.0.0.1:2/,
    ],
  ] as const)
    it(`is refused in a shell with another ${what}`, () =>
      assert.rejects(collect(copyTo, launching, collecting), { code: "LOGIN_MISSING", hint }));

  it("records no password of an endpoint", async () => {
    const store = await copyStoreOf("s3://results", { HOME, AWS_ENDPOINT_URL: "http://me:word@127.0.0.1:1" });
    assert.deepEqual(store, { profile: "default", endpoint: "http://127.0.0.1:1" });
  });
});
