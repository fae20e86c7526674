import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { toHex, zeroAddress } from "viem";
import { GasWatch, type GasWatchDeps } from "../../../src/offers/availability/gas-watch.ts";
import { Health } from "../../../src/offers/availability/health.ts";
import { aDeployment, readerOf } from "../../chain/builders.ts";
import { FakeChain } from "../../chain/fake-chain.ts";
import { bytes32 } from "../../storage/journal/builders.ts";

type Lease = ReturnType<GasWatchDeps["leases"]>[number];

const DAY = 86_400;
/** In wei, at 10 wei for a gas and 20,000 gas for a slot: what it takes to send `complete`, and what a claim costs. */
const [END, CLAIM] = [4_000_000n, 600_000n];

function aLease(duration: number, change: Partial<Lease> = {}): Lease {
  const order = { specDigest: bytes32(1), label: bytes32(2), duration, prepaid: 3_600 };
  return { taskId: bytes32(3), index: 0, order, steps: new Set(["hired"]), ...change };
}

async function aWatch(t: TestContext, coin: bigint, leases: Lease[] = []) {
  const chain = new FakeChain(2);
  const { reader, rpcs, clock } = await readerOf(t, [chain]);
  const state = { coin, l1Fee: undefined as bigint | undefined, warnings: [] as object[] };
  rpcs[0]?.handlers
    .set("eth_getBalance", () => toHex(state.coin))
    .set("eth_gasPrice", () => toHex(10))
    .set("eth_call", () => (state.l1Fee === undefined ? "0x" : toHex(state.l1Fee, { size: 32 })));
  await reader.look();
  const health = new Health(clock);
  const watch = new GasWatch({
    ...{ node: zeroAddress, reader, health, maxFeePerGas: 100n, pollMs: 1, onReserve: () => undefined },
    network: { deployment: aDeployment(chain), chain: { name: "Campus", coin: "CAM" } },
    leases: () => leases,
    clock: { sleep: async () => undefined },
    log: { warn: (fields: object) => void state.warnings.push(fields) } as never,
  });
  const problemWith = async (wei: bigint) => {
    state.coin = wei;
    await watch.look();
    return health.gasProblem;
  };
  /** Checks that the node sells with this coin, and not with less. */
  const needs = async (wei: bigint) =>
    assert.deepEqual([await problemWith(wei - 1n), await problemWith(wei)], ["no-gas", undefined]);
  return { watch, health, state, chain, reader, problemWith, needs };
}

describe("a node's coin", () => {
  it("must end its leases and one more, and pay for their claims", async (t) => {
    const { needs } = await aWatch(t, 0n, [aLease(600), aLease(30 * DAY)]);
    await needs(3n * END + 1_440n * CLAIM);
  });

  it("counts a signed price while it is valid, the time that a lease has left, and no claims after its result", async (t) => {
    const leases: Lease[] = [];
    const { needs, watch, reader } = await aWatch(t, 0n, leases);
    const quoted = (seconds: number) =>
      aLease(600, {
        steps: new Set(),
        quote: { ratePerHour: 1n, nonce: 0n, expiry: reader.now() + seconds },
      });
    leases.push(
      quoted(-1),
      aLease(600, { steps: new Set() }),
      aLease(DAY, { steps: new Set(["hired", "completed"]) }),
    );
    await needs(END);
    leases.push(quoted(60), aLease(DAY, { left: { reason: "lease-over" } as never }));
    await needs(3n * END);
    leases.splice(0, leases.length, aLease(600));
    watch.termsOf = () => ({ endsAt: reader.now() + DAY });
    await needs(2n * END + 48n * CLAIM);
  });

  it("includes a rollup's L1 fee", async (t) => {
    const { needs, state } = await aWatch(t, 0n, [aLease(1_800)]);
    state.l1Fee = 7n;
    await needs(2n * (END + 14n) + CLAIM + 7n);
  });

  it("follows the receipts of its claims, and of a dearer end", async (t) => {
    const { needs, watch } = await aWatch(t, 0n, [aLease(DAY)]);
    watch.learn("claim", 400_000n);
    watch.learn("complete", 1_000n);
    await needs(2n * END + 48n * CLAIM);
    watch.learn("claim", 10_000n);
    watch.learn("complete", 320_000n);
    await needs(2n * 10_000_000n + 48n * 100_000n);
  });

  it("does not help if the base fee is above the owner's limit", async (t) => {
    const { problemWith, chain, reader } = await aWatch(t, 0n);
    chain.baseFee = 100n;
    chain.mine();
    await reader.look();
    assert.equal(await problemWith(10n ** 18n), "gas-too-dear");
  });
});

describe("a node", () => {
  it("promises nothing before it has read its coin", async (t) =>
    assert.deepEqual((await aWatch(t, 10n ** 18n)).watch.refusalOf(60), { reason: "chain-unreadable" }));

  it("takes a short order and refuses a long one, and its log names the amount once", async (t) => {
    const { watch, state } = await aWatch(t, END + 47n * CLAIM);
    await watch.look();
    const refusals = [DAY - 1, DAY, DAY].map((seconds) => watch.refusalOf(seconds)?.reason);
    assert.deepEqual(refusals, [undefined, "no-gas", "no-gas"]);
    assert.equal(state.warnings.length, 1);
    assert.match(
      JSON.stringify(state.warnings),
      new RegExp(`Send 0.00000000019 CAM to ${zeroAddress} on Campus`),
    );
  });

  it("spends no coin on claims that it needs to end its leases, also if many come at once", async (t) => {
    const { watch, state } = await aWatch(t, 2n * END + 1_000_000n, [aLease(DAY), aLease(DAY)]);
    await watch.look();
    await watch.allow("claim", 60_000n);
    state.coin -= 600_000n;
    await assert.rejects(watch.allow("claim", 60_000n), {
      code: "INSUFFICIENT_GAS",
      message: /still end its leases/,
    });
    await watch.allow("complete", 120_000n);
    state.coin = 10n * END;
    await watch.allow("claim", 60_000n);
  });

  it("that cannot pay for its registration says how much to send", async (t) => {
    const { watch, health, state } = await aWatch(t, END);
    await watch.look();
    assert.equal(health.gasProblem, undefined);
    await assert.rejects(watch.allow("register", 2_000_000n), {
      message: /has [\d.]+ CAM, and needs [\d.]+ CAM to register/,
    });
    assert.match(health.hints["no-gas"] ?? "", new RegExp(`^Send [\\d.]+ CAM to ${zeroAddress} on Campus`));
    state.coin = 100n * END;
    await watch.allow("register", 2_000_000n);
    assert.equal(health.gasProblem, undefined);
  });
});
