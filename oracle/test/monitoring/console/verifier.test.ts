import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { nodeRegistryAbi } from "@dekuper/protocol";
import { type Address, encodeFunctionResult, type Hex, keccak256, pad, toHex, zeroAddress } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { ChainReader } from "../../../src/chain/reader.ts";
import { OwnerVerifier } from "../../../src/monitoring/console/verifier.ts";
import { RpcFault, RpcServer } from "../../chain/rpc-server.ts";

const owner = privateKeyToAccount(generatePrivateKey());
const WALLET: Address = `0x${"77".repeat(20)}`;
const hash = keccak256("0x01");
const signature = await owner.sign({ hash });

/** A verifier with one RPC for each of `owners`, which names that owner. `WALLET` accepts the signature 0xc0ffee. */
async function aVerifier(t: TestContext, ...owners: Address[]) {
  const serve = (named: Address): Promise<RpcServer> =>
    RpcServer.start(t, {
      eth_getCode: (address: Address) => (address === WALLET ? "0x00" : "0x"),
      eth_call: ({ to, data }: { to: Address; data: Hex }) => {
        if (to === WALLET && data.includes("c0ffee")) return pad(data.slice(0, 10) as Hex, { dir: "right" });
        if (to === WALLET) throw new RpcFault(3, "execution reverted");
        const node = {
          owner: named,
          isRetired: false,
          seenAt: 0,
          paid: 0n,
          publicKey: "0x",
          offer: "0x",
        } as const;
        return encodeFunctionResult({ abi: nodeRegistryAbi, functionName: "read", result: [node] });
      },
    });
  const rpcs = await Promise.all(owners.map(serve));
  const clock = { time: 0, now: (): number => clock.time };
  const reader = new ChainReader({ rpcUrls: rpcs.map(({ url }) => url), clock });
  const verifier = new OwnerVerifier({
    node: zeroAddress,
    configuredOwner: owner.address,
    deployment: { nodeRegistry: zeroAddress },
    reader,
    clock,
  });
  return { verifier, rpcs, clock };
}

function keepUp(rpcs: readonly RpcServer[], count: number): void {
  for (const [at, rpc] of rpcs.entries()) rpc.mood = at < count ? "answers" : "down";
}

describe("the check of an owner's signature", () => {
  it("allows reading, but no command, while no RPC answers", async (t) => {
    const { verifier, rpcs, clock } = await aVerifier(t, owner.address, owner.address);
    await verifier.owner();
    for (const rpc of rpcs) rpc.mood = "down";
    clock.time += 3_600_000;
    await verifier.verifySession(hash, signature);
    await assert.rejects(verifier.verifyCommand(hash, signature), /no RPC answers/);
  });

  it("does not believe an RPC that another one contradicts", async (t) => {
    const { verifier } = await aVerifier(t, owner.address, WALLET);
    await assert.rejects(verifier.verifyCommand(hash, signature), /RPCs disagree/);
    await assert.rejects(verifier.verifySession(hash, signature), /RPCs disagree/);
  });

  it("takes a new owner only from a majority of its RPCs, and then from any one", async (t) => {
    const heir = privateKeyToAccount(generatePrivateKey());
    const signed = await heir.sign({ hash });
    const { verifier, rpcs } = await aVerifier(t, heir.address, heir.address, heir.address);
    keepUp(rpcs, 1);
    await assert.rejects(verifier.verifyCommand(hash, signed), /majority of its 3 RPCs, and only 1/);
    await assert.rejects(verifier.verifySession(hash, signed), /majority/);
    for (const count of [2, 1]) {
      keepUp(rpcs, count);
      assert.equal(await verifier.verifyCommand(hash, signed), "key");
    }
  });

  it("obeys the configured owner while one RPC is left", async (t) => {
    const { verifier, rpcs } = await aVerifier(t, owner.address, owner.address);
    keepUp(rpcs, 1);
    assert.equal(await verifier.verifyCommand(hash, signature), "key");
  });

  it("does not let the last RPC approve a signature in a wallet's name", async (t) => {
    const { verifier, rpcs } = await aVerifier(t, WALLET, WALLET);
    await verifier.owner();
    keepUp(rpcs, 1);
    await assert.rejects(verifier.verifyCommand(hash, "0xc0ffee"), /owner's wallet.*majority/);
  });

  it("admits a contract wallet while a stranger at another host, or at the same relay, is over the limit", async (t) => {
    for (const [host, ownersHost] of [
      ["192.0.2.1", "192.0.2.2"],
      ["relay:a", "relay:a"],
    ] as const) {
      const { verifier } = await aVerifier(t, WALLET);
      for (let n = 0; n < 9; n++)
        await assert.rejects(verifier.verifySession(hash, "0x", { host, peerId: "stranger" }), {
          code: n < 8 ? "NOT_ALLOWED" : "TIMED_OUT",
        });
      assert.equal(
        await verifier.verifySession(hash, "0xc0ffee", { host: ownersHost, peerId: "owner" }),
        "contract",
      );
    }
  });

  it("asks the wallet about a session again after an hour", async (t) => {
    const { verifier, clock } = await aVerifier(t, WALLET);
    await verifier.verifySession(hash, "0xc0ffee");
    clock.time += 3_600_000;
    await assert.rejects(verifier.verifySession(hash, "0x"), { code: "NOT_ALLOWED" });
  });

  it("asks a contract wallet", async (t) => {
    const { verifier } = await aVerifier(t, WALLET);
    await verifier.verifyCommand(hash, "0xc0ffee");
    await assert.rejects(verifier.verifyCommand(hash, signature), { code: "NOT_ALLOWED" });
  });

  it("makes few RPC calls for many wrong signatures, and an open session goes on", async (t) => {
    for (const [address, valid, calls] of [
      [owner.address, signature, 1],
      [WALLET, "0xc0ffee", 9],
    ] as const) {
      const { verifier, rpcs } = await aVerifier(t, address);
      await verifier.verifySession(hash, valid);
      for (let n = 0; n < 30; n++) await assert.rejects(verifier.verifySession(toHex(n, { size: 32 }), "0x"));
      await verifier.verifySession(hash, valid);
      assert.equal(rpcs[0]?.count("eth_call"), calls);
    }
  });
});
