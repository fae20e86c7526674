import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseEther } from "viem";
import {
  chainNameAndId,
  explorerUrl,
  formatCoin,
  formatCoinNeeded,
  lacksCoin,
  networkSchema,
} from "../../src/index.ts";
import { deployment } from "../builders.ts";

const released = { name: "labs", local: false, rpcUrls: ["https://rpc.test"], deployment, images: {} };
const chain = { name: "Polygon", coin: "POL", explorer: "https://polygonscan.com/" };
const [unnamed, named] = [networkSchema.parse(released), networkSchema.parse({ ...released, chain })];
const account = deployment.token;

describe("the chain of a network file", () => {
  it("is called by its id, with ETH and no explorer, if the file names none", () =>
    assert.deepEqual(
      [
        chainNameAndId(unnamed),
        formatCoin(parseEther("10"), unnamed),
        explorerUrl(unnamed, "address", account),
      ],
      [`chain ${deployment.chainId}`, "10 ETH", undefined],
    ));

  it("has no coin called ETH if the file names none, and it is no development chain", () =>
    assert.equal(formatCoinNeeded(parseEther("2"), { deployment: { chainId: 137 } }), "2 native coin"));

  it("gives its name, its coin and its explorer", () =>
    assert.deepEqual(
      [chainNameAndId(named), formatCoin(0n, named), explorerUrl(named, "address", account)],
      [`Polygon (chain ${deployment.chainId})`, "0 POL", `https://polygonscan.com/address/${account}`],
    ));

  it("cannot bring control characters or a script's address", () => {
    for (const change of [{ name: "a\u001b[2J" }, { coin: "E TH" }, { explorer: "javascript:alert(1)" }])
      assert.ok(!networkSchema.safeParse({ ...released, chain: { ...chain, ...change } }).success);
  });
});

describe("an amount of coin", () => {
  it("is rounded down as a balance, but never to nothing", () => {
    assert.equal(formatCoin(parseEther("9.99936"), unnamed), "9.9993 ETH");
    assert.equal(formatCoin(parseEther("0.00000789"), unnamed), "0.0000078 ETH");
  });

  it("is rounded up as advice", () =>
    assert.equal(formatCoinNeeded(parseEther("0.0121"), named), "0.013 POL"));

  it("that is lacking is named with the address and the chain", () => {
    const lack = { account, has: parseEther("1"), needs: parseEther("4") };
    const { code, message, hint, details } = lacksCoin(named, "stop the run", lack);
    assert.deepEqual([code, details], ["INSUFFICIENT_GAS", lack]);
    assert.equal(message, `${account} has 1 POL, and needs 4 POL to stop the run.`);
    assert.equal(hint, `Send 4 POL to ${account} on Polygon.`);
  });
});
