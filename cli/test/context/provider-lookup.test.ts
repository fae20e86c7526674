import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import type { Network } from "@dekuper/protocol";
import type { Address } from "viem";
import type { MarketNode } from "../../../packages/client/src/chain/nodes.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { type ProviderLookup, resolveProvider } from "../../src/context/provider-lookup.ts";

const LAB: Address = `0x12345678${"1".repeat(32)}`;
const IMPOSTOR: Address = `0x12345678${"2".repeat(32)}`;

function aMarket(network: Partial<Network> = {}) {
  const names = new Map<Address, string>([[LAB, "Lab"]]);
  const offline = new Set<Address>();
  const nodeAt = (address: Address) => ({ address, offer: { name: names.get(address) } }) as MarketNode;
  const market = {
    network: network as Network,
    node: async (address: Address) => nodeAt(address),
    allNodes: async () => [...names.keys()].filter((node) => !offline.has(node)).map(nodeAt),
    registeredNodes: async () => [...names.keys()],
    endorsements: {
      ofNodes: async ([node]: readonly Address[]) => (node === LAB ? [{ status: "active" } as never] : []),
    },
  };
  const pinsFile = join(scratchFolder(), "names.json");
  const resolve = (text: string, more: Partial<ProviderLookup> = {}) =>
    resolveProvider({ market, pinsFile, ...more }, text, "--only");
  return { names, offline, resolve };
}

const confirming = (node: Address) => ({
  confirm: async (question: string) => assert.ok(question.includes(node)),
});

describe("an abbreviated address", () => {
  it("needs six digits, and may be written as the command prints it", async () => {
    const { resolve } = aMarket();
    for (const text of ["0x123456", "0x12345678…", "0x1234…1111"]) assert.equal(await resolve(text), LAB);
    await assert.rejects(resolve("0x12345"), /at least 6 digits/);
  });

  it("is refused if a lookalike has registered, even while the real node is offline", async () => {
    const { names, offline, resolve } = aMarket();
    names.set(IMPOSTOR, "Other");
    offline.add(LAB);
    await assert.rejects(resolve("0x12345678"), /several providers/);
  });

  it("never matches a name", async () => {
    const { names, resolve } = aMarket({ local: true });
    names.set(IMPOSTOR, "0xabcdef");
    await assert.rejects(resolve("0xABCDEF"), /no provider/);
  });
});

describe("a provider's name", () => {
  it("must be confirmed once on an open market", async () => {
    const { resolve } = aMarket();
    await assert.rejects(
      resolve("lab", { confirm: () => Promise.reject(new Error("declined")) }),
      /declined/,
    );
    assert.equal(await resolve("lab", { acceptsUnpinned: true }), LAB);
    await assert.rejects(resolve("lab"), /Anybody can take any name/);
    assert.equal(await resolve("lab", confirming(LAB)), LAB);
    assert.equal(await resolve("LAB"), LAB);
  });

  it("is refused if two nodes have it", async () => {
    const { names, resolve } = aMarket({ local: true });
    names.set(IMPOSTOR, "lab");
    await assert.rejects(resolve("Lab"), /several providers/);
  });

  it("keeps its node when another takes it, and changes hands only with consent", async () => {
    const { names, offline, resolve } = aMarket({ providers: [LAB, IMPOSTOR] });
    assert.equal(await resolve("Lab"), LAB);
    names.set(IMPOSTOR, "Lab");
    offline.add(LAB);
    assert.equal(await resolve("Lab"), LAB);
    names.set(LAB, "Renamed");
    await assert.rejects(resolve("Lab", { acceptsUnpinned: true }), /used to belong to/);
    assert.equal(await resolve("Lab", confirming(IMPOSTOR)), IMPOSTOR);
  });
});

it("a name in a lab needs no confirmation if the founder endorses its node", async () => {
  const { names, resolve } = aMarket({ lab: { url: "", certificate: "", founder: "0x" } });
  names.set(IMPOSTOR, "Other");
  assert.equal(await resolve("lab"), LAB);
  await assert.rejects(resolve("other"), /Anybody can take any name/);
});
