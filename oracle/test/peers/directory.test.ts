import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeNodeOffer } from "@dekuper/protocol";
import { type Address, getAddress, type Hex, type PublicClient, zeroAddress } from "viem";
import type { ChainReader } from "../../src/chain/reader.ts";
import { NodeDirectory } from "../../src/peers/directory.ts";

const NOW = 1_000_000;
const DAY = 86_400;

interface Row {
  readonly node: Address;
  seenAt: number;
  paid: bigint;
}

const addressOf = (index: number) => getAddress(`0x${(index + 1).toString(16).padStart(40, "0")}`);
const offer: Hex = encodeNodeOffer({
  name: "n",
  addresses: ["/ip4/192.0.2.1/tcp/1"],
  isolation: "container",
  machines: [],
  rates: { gpuHour: 1n, vCpuHour: 1n },
});

/** A registry with these nodes, that counts what is asked of it. */
function aDirectory(rows: Row[], onSleep: (ms: number) => void = () => undefined) {
  const calls: string[] = [];
  const sleep = async (ms: number) => {
    clock.ms += ms;
    onSleep(ms);
  };
  const clock = { ms: 0, now: (): number => clock.ms, sleep };
  const client = {
    readContract: async ({ functionName, args }: { functionName: string; args: readonly unknown[] }) => {
      calls.push(functionName);
      if (functionName === "list") {
        const [first, count] = args as [bigint, bigint];
        return rows.slice(Number(first), Number(first + count));
      }
      return (args[0] as Address[]).map((node) => {
        const row = rows.find((other) => other.node === node);
        return row === undefined
          ? { owner: zeroAddress, isRetired: false, seenAt: 0, paid: 0n, publicKey: "0x", offer: "0x" }
          : { owner: node, isRetired: row.seenAt === 0, ...row, publicKey: `0x${"11".repeat(64)}`, offer };
      });
    },
  } as unknown as PublicClient;
  const reader = {
    now: () => NOW,
    read: (work: (client: PublicClient) => unknown) => work(client),
  } as unknown as ChainReader;
  const log = { warn: () => undefined };
  const directory = new NodeDirectory({
    reader,
    deployment: { nodeRegistry: zeroAddress },
    clock,
    log,
  });
  return { directory, calls };
}

const row = (index: number, seenAt = NOW, paid = 0n): Row => ({ node: addressOf(index), seenAt, paid });

describe("the directory of nodes", () => {
  it("takes two calls for the rows of 10,000 nodes, and leaves out those that are dead", async () => {
    const rows = Array.from({ length: 9_999 }, (_, index) => row(index, index < 100 ? NOW : NOW - 3 * DAY));
    const { directory, calls } = aDirectory(rows);
    await directory.look();
    assert.equal(directory.all().length, 100);
    assert.deepEqual(calls, ["list", "list", "read"]);
    await directory.look();
    assert.deepEqual(calls.slice(3), ["list", "list"], "what has not announced anything is not read again");
  });

  it("stays small in a market of thousands that are alive, and knows the best paid ones", async () => {
    const rows = Array.from({ length: 3_000 }, (_, index) => row(index, NOW, BigInt(index)));
    const { directory } = aDirectory(rows);
    await directory.look();
    assert.ok(directory.all().length <= 600, `${directory.all().length}`);
    assert.ok(directory.find(addressOf(2_999)));
  });

  it("reads a node again after it has announced something, and forgets it once it is retired", async () => {
    const rows = [row(0)];
    const { directory, calls } = aDirectory(rows);
    await directory.look();
    rows[0] = row(0, NOW + 5);
    await directory.look();
    assert.deepEqual(calls, ["list", "read", "list", "read"]);
    rows[0] = row(0, 0);
    await directory.look();
    assert.deepEqual(directory.all(), []);
  });

  it("looks ever more rarely while it stays alone", async () => {
    const stop = new AbortController();
    let ms = 0;
    const { directory, calls } = aDirectory([row(0)], (slept) => {
      ms += slept;
      if (ms >= 600_000) stop.abort();
    });
    await directory.run(stop.signal);
    assert.equal(calls.filter((call) => call === "list").length, 8);
  });

  it("looks again after seconds while it knows no other node, and rarely afterwards", async () => {
    const rows = [row(0)];
    const sleeps: number[] = [];
    const stop = new AbortController();
    const { directory, calls } = aDirectory(rows, (ms) => {
      sleeps.push(ms);
      if (sleeps.length === 1) rows.push(row(1));
      if (sleeps.length === 3) stop.abort();
    });
    await directory.run(stop.signal);
    assert.deepEqual(sleeps, [3_000, 10_000, 10_000]);
    assert.equal(calls.filter((call) => call === "list").length, 2);
    assert.equal(directory.all().length, 2);
  });

  it("finds a node at once that registered after the last look, and notices its retirement", async () => {
    const rows: Row[] = [];
    const { directory } = aDirectory(rows);
    await directory.look();
    rows[0] = row(0);
    assert.equal((await directory.lookUp(addressOf(0)))?.node, addressOf(0));
    rows[0] = row(0, 0);
    assert.equal(await directory.lookUp(addressOf(0)), undefined);
  });

  it("looks up a node that turns up by itself", async () => {
    const rows: Row[] = [];
    const { directory, calls } = aDirectory(rows);
    await directory.look();
    rows.push(row(0));
    for (const index of [0, 1]) assert.equal(directory.find(addressOf(index)), undefined);
    await directory.lookUpAsked();
    assert.deepEqual(directory.find(addressOf(0))?.multiaddrs, ["/ip4/192.0.2.1/tcp/1"]);
    assert.equal(directory.find(addressOf(1)), undefined);
    await directory.lookUpAsked();
    await directory.lookUpAsked();
    assert.deepEqual(calls, ["list", "read", "read"], "nothing is looked up without need");
  });
});
