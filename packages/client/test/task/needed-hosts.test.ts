import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { rankOffers } from "../../src/lease/order/ranking.ts";
import type { FoundOffer } from "../../src/model/offer.ts";
import { neededHosts, packageIndexHostsOf, unreachableWarning } from "../../src/task/needed-hosts.ts";
import { folderOf } from "../bundle-builder.ts";

const USUAL = "index.example.org";
const files = folderOf({
  "sub/own.txt": "# -i https://comment.test\n--index-url https://me:token@own.test/simple\nnumpy\n",
  "offline.txt": "--no-index\nnumpy\n",
});
const indexes = (script: string, env: Record<string, string> = {}, network = ["*"]) =>
  packageIndexHostsOf({ script, env, network }, files, async () => [USUAL]);

describe("the hosts that providers check for a task", () => {
  it("are the names in its network and its indexes, and no sets or patterns", () => {
    const spec = { network: ["github", "*", "*.example.org", "a.test"] };
    assert.deepEqual(neededHosts({ spec, indexHosts: ["b.test", "a.test", "10.0.0.1"] }), [
      "b.test",
      "a.test",
    ]);
  });

  it("include the index that an installation will ask", async () => {
    assert.deepEqual(await indexes("uv pip install peft"), [USUAL]);
    assert.deepEqual(await indexes("pip install \\\n -i 'https://Own.test:8443/simple' peft"), ["own.test"]);
    assert.deepEqual(await indexes("pip install --extra-index-url=https://more.test x"), [
      "more.test",
      USUAL,
    ]);
    assert.deepEqual(await indexes("cd sub && pip install -r own.txt"), ["own.test"]);
    assert.deepEqual(await indexes("pip install x", { PIP_INDEX_URL: "http://own.test" }), ["own.test"]);
    assert.deepEqual(await indexes("export UV_DEFAULT_INDEX=https://own.test\nuv sync"), ["own.test"]);
  });

  it("include no index that nothing asks", async () => {
    for (const script of [
      "curl -i https://a.test # pip install x",
      "pip install --no-index wheels/*",
      "uv pip install --offline x",
      "pip install -r offline.txt",
      "command -v uv || python3 -m pip install uv",
    ])
      assert.deepEqual(await indexes(script), [], script);
    assert.deepEqual(await indexes("pip install x", {}, ["github"]), []);
  });
});

describe("a provider that cannot reach a task's host", () => {
  const anOffer = (provider: string, ratePerHour: bigint, more: Partial<FoundOffer> = {}): FoundOffer => ({
    ...{ node: "0x00", provider, ratePerHour, workers: 1, hasImage: true, paid: 0n },
    ...more,
  });
  const closed = anOffer("closed", 100n, { unreachable: ["a.test"], keptBytes: 2 ** 40 });
  const order = (...offers: FoundOffer[]) => rankOffers(offers, 3600).map(({ provider }) => provider);

  it("comes after one that can, but not after one that does not say", () => {
    assert.deepEqual(order(closed, anOffer("open", 101n, { unreachable: [] })), ["open", "closed"]);
    assert.deepEqual(order(anOffer("released", 101n), closed), ["closed", "released"]);
  });

  it("gets a warning with the cause and what to do", () => {
    assert.deepEqual(unreachableWarning([anOffer("open", 1n, { unreachable: [] })]), []);
    assert.match(
      unreachableWarning([closed])[0]?.message ?? "",
      /^Tasks at closed cannot reach a.test, which has no public address there.*wheels.*`internet.privateHosts`/,
    );
  });
});
