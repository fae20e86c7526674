import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { aNetwork } from "../../../packages/client/test/builders.ts";
import { NOT_TEXT, SAVED_BY_EDITORS } from "../../../packages/protocol/test/encodings.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { findNetwork } from "../../src/context/network-file.ts";

const burnerKey = `0x${"11".repeat(32)}`;

/** Writes a network file, and returns its folder and path. */
function fileOf(chainId: number, more: object = {}) {
  const network = aNetwork({ rpcUrls: ["https://shared.example"] });
  const content = { ...network, deployment: { ...network.deployment, chainId }, ...more };
  const folder = scratchFolder({ "network.json": JSON.stringify(content) });
  return { folder, path: join(folder, "network.json") };
}

describe("DEKUPER_RPC_URL", () => {
  it("replaces the RPCs of a network file", async () => {
    const env = { DEKUPER_RPC_URL: "https://own.example/key, https://second.example" };
    const { network } = await findNetwork(fileOf(8453).path, env);
    assert.deepEqual(network.rpcUrls, ["https://own.example/key", "https://second.example"]);
  });

  it("leaves this machine's local market alone", async () => {
    const env = {
      DEKUPER_RPC_URL: "https://own.example",
      DEKUPER_STATE: fileOf(31337, { local: true }).folder,
    };
    assert.deepEqual((await findNetwork(undefined, env)).network.rpcUrls, ["https://shared.example"]);
  });

  it("is refused without its value if it is no URL", async () => {
    await assert.rejects(findNetwork(fileOf(8453).path, { DEKUPER_RPC_URL: "own.example/secret" }), {
      code: "CONFIG_INVALID",
      message: "DEKUPER_RPC_URL is no URL that begins with https:// or http://.",
    });
  });
});

describe("a network file that brings a key", () => {
  it("is refused on a real chain, even if it calls itself local", async () => {
    await assert.rejects(findNetwork(fileOf(8453, { local: true, burnerKey }).path, {}), {
      code: "CONFIG_INVALID",
      message: /brings a key of its own, but chain 8453 is no development chain/,
    });
  });

  it("counts on a development chain, and in this machine's local market", async () => {
    const found = await findNetwork(fileOf(31337, { local: true, burnerKey }).path, {});
    const own = await findNetwork(undefined, {
      DEKUPER_STATE: fileOf(8453, { local: true, burnerKey }).folder,
    });
    assert.deepEqual([found.burnerKey, own.burnerKey], [burnerKey, burnerKey]);
  });
});

it("reads a network file as editors save it, and says why any other is not text", async () => {
  const { path } = fileOf(8453);
  const [expected, text] = [await findNetwork(path, {}), readFileSync(path, "utf8")];
  for (const [kind, save] of Object.entries(SAVED_BY_EDITORS)) {
    writeFileSync(path, save(text));
    assert.deepEqual(await findNetwork(path, {}), expected, kind);
  }
  for (const { save, problem } of Object.values(NOT_TEXT)) {
    writeFileSync(path, save(text));
    await assert.rejects(findNetwork(path, {}), { code: "NETWORK_UNKNOWN", message: problem(".json") });
  }
});
