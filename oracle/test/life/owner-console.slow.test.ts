import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import {
  envelopeOf,
  type OwnerCommand,
  ownerCommandTypedData,
  ownerSessionTypedData,
  type RequestOf,
} from "@dekuper/protocol";
import {
  type Address,
  concat,
  encodeDeployData,
  getContractAddress,
  type Hex,
  serializeErc6492Signature,
  type TypedDataDefinition,
  zeroHash,
} from "viem";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { type OwnerConsole, openOwnerConsole } from "../../../packages/client/src/transport/owner-console.ts";
import type { TestAccount } from "../../../packages/client/test/chain.ts";
import { readDrain, writeDrain } from "../../src/offers/availability/drain.ts";
import { chain } from "./chain.ts";
import { startConsumer } from "./consumer.ts";
import { startOracle, until } from "./running-oracle.ts";

const now = (): number => Math.floor(Date.now() / 1000);
const refusal = (message: RegExp): object => ({ code: "NOT_ALLOWED", message });
const price = (gpuHour: bigint): OwnerCommand => ({ action: "set-prices", rates: { gpuHour, vCpuHour: 0n } });

it("an owner's console", async (t) => {
  const { deployment } = chain.network;
  const [owner, stranger] = [await chain.account(), await chain.account()];
  const configured = { gpuHour: "2", vCpuHour: "0" };
  const daemon = await startOracle(t, { gpus: 8, config: { owner: owner.address, rates: configured } });
  const { node, settings } = daemon;
  const consumer = await startConsumer(t);
  const { links } = consumer;
  const access = await openOwnerConsole({
    links,
    deployment,
    nodes: [node],
    sign: owner.key.account.signTypedData,
  });
  const status = () => access.status(node);
  const untilPrice = (gpuHour: bigint) =>
    until(`it asks ${gpuHour}`, async () => (await status()).rates.gpuHour === gpuHour);
  // A node rejects a stranger who polls as fast as this test, but only slows a customer down.
  const signIn = () => until("it answers", () => links.ask(node, "allowance", {}).then(Boolean, () => false));
  await signIn();
  const restart = async (): Promise<void> => {
    daemon.kill();
    await daemon.revive();
    await signIn();
  };

  const terms = { signer: owner, node, deployment, seconds: 600 };
  async function signed(
    command: OwnerCommand,
    change: Partial<typeof terms> = {},
  ): Promise<RequestOf<"control">> {
    const { signer, node, deployment, seconds } = { ...terms, ...change };
    const request = { command, nonce: (await status()).nonce ?? assert.fail(), expiry: now() + seconds };
    const signature = await signer.key.account.signTypedData(
      ownerCommandTypedData(deployment, node, request),
    );
    return { ...request, signature };
  }
  async function sessionOf(change: Partial<typeof terms> = {}): Promise<RequestOf<"inspect">> {
    const { signer, node, deployment, seconds } = { ...terms, ...change };
    const session = { nodes: [node], expiry: now() + seconds, peerId: await links.peerId() };
    const signature = await signer.key.account.signTypedData(ownerSessionTypedData(deployment, session));
    return { session: { ...session, signature } };
  }
  const send = (request: RequestOf<"control">) => links.ask(node, "control", request);

  await t.test("refuses signatures that are foreign, expired, or for another node or market", async () => {
    for (const [change, message] of [
      [{ signer: stranger }, /has not signed/],
      [{ seconds: -1 }, /has expired/],
      [{ seconds: 86_400 }, /expires too late/],
      [{ node: stranger.address }, /has not signed|other nodes/],
      [{ deployment: { ...deployment, chainId: 1 } }, /has not signed/],
      [{ deployment: { ...deployment, taskRegistry: deployment.token } }, /has not signed/],
    ] as const) {
      await assert.rejects(send(await signed({ action: "drain" }, change)), refusal(message));
      await assert.rejects(links.ask(node, "inspect", await sessionOf(change)), refusal(message));
    }
    const report = { ...(await sessionOf({ signer: stranger })), from: 0, days: 1 };
    await assert.rejects(links.ask(node, "earnings", report), refusal(/has not signed/));
    assert.equal(readDrain(daemon.stateDir()), undefined);
  });

  await t.test("refuses a changed command, and a session that another peer has copied", async () => {
    await assert.rejects(
      send({ ...(await signed(price(9n))), command: price(1n) }),
      refusal(/has not signed/),
    );
    const [request, other] = [await sessionOf(), await startConsumer(t, stranger)];
    await links.ask(node, "inspect", request);
    await assert.rejects(other.links.ask(node, "inspect", request), refusal(/has not signed/));
  });

  await t.test("shows a lease, ends it at a drain's deadline, and reports what it earned", async () => {
    const taskId = await consumer.run(node, { resources: { gpu: 2, duration: "1h", storage: "64Mi" } });
    await until("the command runs", () => daemon.cluster.running === 1);
    assert.partialDeepStrictEqual(await status(), {
      machines: [{ gpuModel: "H100", gpuHour: 2_000_000n }],
      gpus: { total: 8, rented: 2 },
      leases: [{ taskId, consumer: consumer.address, gpus: 2, model: "H100", ratePerHour: 4_000_000n }],
    });
    const untilHeard = (health: string) =>
      until(`it is ${health}`, () => links.presence().get(node)?.heartbeat.health === health);
    const by = now();
    writeDrain(daemon.stateDir(), { by: by + 3_600, endsControllers: true });
    await access.send(node, { action: "drain", by });
    assert.deepEqual(readDrain(daemon.stateDir()), { by, endsControllers: true });
    await untilHeard("draining");
    await until("the run is over", () => consumer.isOver(node, taskId));
    await access.send(node, { action: "resume" });
    await untilHeard("healthy");
    await until("the report has all that was paid", async () => {
      const { paid, seenAt } = await consumer.market.node(node);
      const lines = await access.earnings(node, { from: seenAt - 3_600, days: 31 });
      return paid > 0n && lines.reduce((sum, { earned, fee }) => sum + earned + fee, 0n) === paid;
    });
  });

  await t.test(
    "quotes a new price at once, keeps it over a restart, and takes its signature only once",
    async () => {
      const request = await signed(price(3_000_000n));
      const copies = await Promise.allSettled([send(request), send(request)]);
      assert.deepEqual(copies.map((copy) => copy.status).sort(), ["fulfilled", "rejected"]);
      const envelope = envelopeOf((await consumer.task({ resources: { gpu: 1, duration: "1h" } })).spec);
      assert.partialDeepStrictEqual(await links.ask(node, "offer", { envelope }), {
        ratePerHour: 3_000_000n,
      });
      const unsent = await signed({ action: "drain" });
      await restart();
      for (const old of [request, unsent]) await assert.rejects(send(old), refusal(/out of date/));
      assert.equal((await consumer.market.node(node)).offer?.rates.gpuHour, 3_000_000n);
      assert.equal((await status()).configuredRates?.gpuHour, 2_000_000n);
    },
  );

  await t.test("refuses prices that the configuration could not have", async () => {
    const rates = { gpuHour: 1n, vCpuHour: 1n, gpus: { fast: 1n } };
    await assert.rejects(access.send(node, price(0n)), /GPUs need a price/);
    await assert.rejects(access.send(node, { action: "set-prices", rates }), /gpus.fast.*such as H100/);
    assert.equal((await status()).rates.gpuHour, 3_000_000n);
  });

  await t.test("drops its prices for good when the configured ones change, and on request", async () => {
    settings.provider = "Renamed";
    await until("it has the name", async () => (await consumer.market.node(node)).offer?.name === "Renamed");
    assert.equal((await status()).rates.gpuHour, 3_000_000n);
    settings.rates = { ...configured, gpuHour: "2.5" };
    await untilPrice(2_500_000n);
    settings.rates = configured;
    await untilPrice(2_000_000n);
    await access.send(node, price(4_000_000n));
    await access.send(node, { action: "reset-prices" });
    assert.equal((await status()).rates.gpuHour, 2_000_000n);
    assert.equal(existsSync(join(daemon.stateDir(), "prices.json")), false);
  });

  await t.test("is degraded without a machine for sale, and says so", async (step) => {
    step.mock.method(daemon.cluster, "capacity", async () => ({
      isolation: "container",
      machines: [],
      free: [],
    }));
    await until("it names the cause", async () => {
      const { health, problems } = await status();
      return health === "degraded" && problems.some(({ cause }) => cause === "no machine is for sale");
    });
  });

  await t.test("follows the setting remoteControl", async () => {
    await access.send(node, price(4_000_000n));
    const request = await signed({ action: "drain" });
    settings.remoteControl = "read-only";
    await untilPrice(2_000_000n);
    await assert.rejects(send(request), refusal(/remoteControl/));
    await assert.rejects(access.send(node, request.command), refusal(/read-only/));
    settings.remoteControl = false;
    await until("it is closed", () => status().then(() => false, Boolean));
    await assert.rejects(status(), refusal(/remoteControl/));
    settings.remoteControl = true;
    await until("it is open", () => status().then(Boolean, () => false));
  });

  await t.test("obeys the owner that the registry names now, not the configured one", async () => {
    const [former, current] = [
      await signed({ action: "drain" }),
      await signed({ action: "drain" }, { signer: stranger }),
    ];
    await owner.market.nameSuccessor(node, stranger.address);
    await stranger.market.takeOver(node);
    await assert.rejects(send(former), refusal(/has not signed/));
    await assert.rejects(status(), refusal(/has not signed/));
    await send(current);
    assert.deepEqual(readDrain(daemon.stateDir()), {});
  });
});

/** The CREATE2 factory that anvil and most public chains have. */
const FACTORY = "0x4e59b44847b379578588920cA78FbF26c0B4956C";
const WALLET_ARTIFACT = new URL(
  "../../../artifacts/contracts/test/SmartWallet.sol/SmartWallet.json",
  import.meta.url,
);

interface SmartWallet {
  readonly address: Address;
  /** The call to the factory that deploys it. */
  readonly data: Hex;
  sign(typedData: TypedDataDefinition): Promise<Hex>;
}

function aSmartWallet(...signers: TestAccount[]): SmartWallet {
  const args = [signers.map(({ address }) => address)];
  const bytecode = encodeDeployData({ ...JSON.parse(readFileSync(WALLET_ARTIFACT, "utf8")), args });
  return {
    address: getContractAddress({ opcode: "CREATE2", from: FACTORY, salt: zeroHash, bytecode }),
    data: concat([zeroHash, bytecode]),
    sign: async (typedData) =>
      concat(await Promise.all(signers.map(({ key }) => key.account.signTypedData(typedData)))),
  };
}

it("the console of a smart wallet", async (t) => {
  const { network } = chain;
  const [one, other] = [await chain.account(), await chain.account()];
  const [wallet, foreign] = [aSmartWallet(one, other), aSmartWallet(one, one)];
  const daemon = await startOracle(t, { config: { owner: wallet.address } });
  const { node } = daemon;
  const { links, market } = await startConsumer(t);
  await until("it answers", () => links.ask(node, "allowance", {}).then(Boolean, () => false));
  const open = (sign: SmartWallet["sign"], isMultisig = false): Promise<OwnerConsole> =>
    openOwnerConsole({ links, deployment: network.deployment, nodes: [node], sign, isMultisig });
  const wrapped =
    ({ data, sign }: SmartWallet): SmartWallet["sign"] =>
    async (typedData) =>
      serializeErc6492Signature({ address: FACTORY, data, signature: await sign(typedData) });

  await t.test("refuses another wallet, other signers and a malformed signature", async () => {
    const malformed = async (): Promise<Hex> => `0x01${"6492".repeat(16)}`;
    for (const sign of [wrapped(foreign), wrapped({ ...wallet, sign: foreign.sign }), malformed])
      await assert.rejects((await open(sign)).status(node), refusal(/has not signed/));
  });

  await t.test("opens and takes a command before the wallet is deployed", async () => {
    await (await open(wrapped(wallet))).send(node, { action: "drain" });
    assert.deepEqual(readDrain(daemon.stateDir()), {});
    assert.equal(await market.publicClient.getCode({ address: wallet.address }), undefined);
  });

  await t.test("takes both forms of signature once it is deployed", async () => {
    const hash = await walletClientOf(network, one.key.account).sendTransaction({
      chain: null,
      to: FACTORY,
      data: wallet.data,
    });
    await market.publicClient.waitForTransactionReceipt({ hash });
    await (await open(wrapped(wallet))).send(node, { action: "resume" });
    assert.equal(readDrain(daemon.stateDir()), undefined);
    await (await open(wallet.sign)).send(node, { action: "drain" });
    assert.deepEqual(readDrain(daemon.stateDir()), {});
  });

  await t.test("gives a multisig three days to sign, and no more", async () => {
    const days: number[] = [];
    const access = await open((typedData) => {
      days.push(Math.round((Number(typedData.message.expiry) - now()) / 86_400));
      return wallet.sign(typedData);
    }, true);
    await access.send(node, { action: "resume" });
    assert.deepEqual([days, readDrain(daemon.stateDir())], [[3, 3], undefined]);
    const nonce = (await access.status(node)).nonce ?? assert.fail();
    const request = { command: { action: "drain" }, nonce, expiry: now() + 4 * 86_400 } as const;
    const signature = await wallet.sign(ownerCommandTypedData(network.deployment, node, request));
    await assert.rejects(links.ask(node, "control", { ...request, signature }), refusal(/expires too late/));
  });
});
