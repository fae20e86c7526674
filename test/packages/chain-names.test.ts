import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { namesOf } from "../../scripts/founding/chain.ts";
import { readFounding } from "../../scripts/founding/options.ts";

describe("the chain in a new network file", () => {
  it("has the name, the coin and the explorer of a known chain", () => {
    const explorer = "https://sepolia.basescan.org";
    assert.deepEqual(namesOf(84_532, {}), { name: "Base Sepolia", coin: "ETH", explorer });
    assert.equal(namesOf(11_155_111, {})?.name, "Sepolia");
    assert.equal(namesOf(137, {})?.coin, "POL");
  });

  it("takes the founder's words first, then those of the file", () => {
    const before = { name: "Campus", coin: "UNI" };
    assert.deepEqual(namesOf(1, { coin: "CAM" }, before), { name: "Campus", coin: "CAM" });
  });

  it("is left out for a development chain and an unknown one, which need both name and coin", () => {
    for (const id of [1_337, 987_654_321_987]) {
      assert.equal(namesOf(id, {}), undefined);
      assert.throws(() => namesOf(id, { name: "Campus" }), /give both --chain-name and --coin/);
    }
  });

  it("refuses an explorer that is no web address", () =>
    assert.throws(
      () => readFounding(["--name", "a", "--explorer", "etherscan.io"], "/"),
      /--explorer: expected/,
    ));
});
