import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import {
  DekuperError,
  demoDollarAbi,
  hideName,
  isOpenAllowance,
  type Network,
  voucherOf,
} from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { closingKeyOf } from "../../src/account/older-contracts/token-allowances.ts";
import type { SpendingKey } from "../../src/model/keys.ts";
import {
  asIssuer,
  DOLLAR,
  giveCode,
  type Machine,
  openAllowances,
  prepareOrder,
  withoutRegistry,
} from "../allowance-fixture.ts";
import { startTestChain } from "../chain.ts";
import { registerNode } from "../operator.ts";

const chain = await startTestChain("test/UsdcLike");
after(() => chain.stop());
const node = await registerNode(chain, chain.deployer.address);
const { market } = chain.deployer;
const [current, released] = [chain.network, withoutRegistry(chain.network)];

const order = async (key: SpendingKey): Promise<Hex> =>
  (await (await prepareOrder(node, key, DOLLAR))()).taskId;
const stateOf = async (taskId: Hex): Promise<string> => (await market.run(taskId)).state;
const takeGas = (address: Address): Promise<void> => chain.control.setBalance({ address, value: 0n });

/** Makes a lab with 10 dollars, whose member has 8 of them and a run. */
async function aLab(givenIn: Network, network = givenIn) {
  const lab = await chain.account({ balance: 10 });
  const member = await openAllowances([lab.key], { network: givenIn }).give("ada", 8n * DOLLAR);
  const taskId = await order(member.key);
  await chain.pass(600);
  return {
    lab,
    member,
    taskId,
    close: (machine: Partial<Machine> = {}) =>
      openAllowances([lab.key], { network, ...machine }).close("ada", { now: true }),
    isAdmitted: ({ deployment } = network) =>
      isOpenAllowance(market.publicClient, deployment, member.address, [lab.address]),
    assertRefunded: async () => {
      await node.complete(taskId);
      assert.equal((await market.funds(lab.address)).free, 10n * DOLLAR - (await market.run(taskId)).paid);
    },
  };
}

for (const [title, givenIn, network] of [
  ["in the registry", current, current],
  ["that predates the registry", released, current],
  ["in a market without the registry", released, released],
] as const)
  describe(`closing an allowance ${title}`, () => {
    it("ends billing while the token is paused, and refunds once it is not", async (t) => {
      const { lab, member, taskId, close, isAdmitted, assertRefunded } = await aLab(givenIn, network);
      await takeGas(member.address);
      await asIssuer(chain, "setPaused", true);
      t.after(() => asIssuer(chain, "setPaused", false));
      if (network === released)
        await assert.rejects(close(), /Billing has ended, but the allowance is still open.*paused/);
      else {
        const refundProblem = "The contract refuses to withdraw: Pausable: paused.";
        assert.partialDeepStrictEqual(await close(), {
          stopped: 1,
          amount: 0n,
          locked: 8n * DOLLAR,
          refundProblem,
        });
        assert.equal(await isAdmitted(), false);
        const { coin } = await market.funds(lab.address);
        await close();
        assert.ok((await market.funds(lab.address)).coin >= coin, "a retry costs no gas");
      }
      assert.equal(await stateOf(taskId), "stopped");
      await asIssuer(chain, "setPaused", false);
      assert.equal((await close()).refundProblem, undefined);
      await assertRefunded();
      assert.equal(await isAdmitted(released), false);
      const args = [lab.address, voucherOf(network.deployment, member.address)] as const;
      const token = { address: network.deployment.token, abi: demoDollarAbi };
      assert.equal(await market.publicClient.readContract({ ...token, functionName: "allowance", args }), 0n);
    });

    it("refunds a blacklisted holder whose keys have code and no gas", async () => {
      const { member, close, isAdmitted, assertRefunded } = await aLab(givenIn, network);
      await asIssuer(chain, "blacklist", member.address);
      for (const key of [member.key, closingKeyOf(member.key)]) await giveCode(chain, key);
      await takeGas(member.address);
      assert.equal((await close()).stopped, 1);
      await assertRefunded();
      assert.equal(await isAdmitted(), false);
    });
  });

describe("closing an allowance", () => {
  it("works for a blacklisted parent without gas", async () => {
    const { lab, close, isAdmitted, assertRefunded } = await aLab(current);
    await asIssuer(chain, "blacklist", lab.address);
    await takeGas(lab.address);
    await close();
    await assertRefunded();
    assert.equal(await isAdmitted(), false);
  });

  it("ends billing if every call of the token reverts", async (t) => {
    const { taskId, close } = await aLab(current);
    const address = current.deployment.token;
    const bytecode = (await market.publicClient.getCode({ address })) ?? assert.fail();
    await chain.control.setCode({ address, bytecode: "0x5f5ffd" });
    t.after(() => chain.control.setCode({ address, bytecode }));
    await assert.rejects(close(), /Billing has ended/);
    assert.equal(await stateOf(taskId), "stopped");
  });

  it("stops a run again if the chain drops the stop's block", async () => {
    const { taskId, close } = await aLab(current);
    let stops = 0;
    await close({
      adapt: ({ stopLeases }) => ({
        stopLeases: async (...leases) => {
          const id = await chain.control.snapshot();
          const sent = await stopLeases(...leases);
          if (stops++ === 0) await chain.control.revert({ id });
          return sent;
        },
      }),
    });
    assert.deepEqual([stops, await stateOf(taskId)], [2, "stopped"]);
  });

  it("stops an order that is mined at the last moment while the token is paused, and leaves no gas for another", async (t) => {
    const { lab, member, close } = await aLab(current);
    const [late, later] = [
      await prepareOrder(node, member.key, DOLLAR),
      await prepareOrder(node, member.key, DOLLAR),
    ];
    await asIssuer(chain, "setPaused", true);
    t.after(() => asIssuer(chain, "setPaused", false));
    let inFlight: Promise<{ taskId: Hex }> | undefined;
    const adapt: Machine["adapt"] = ({ wallet = assert.fail() }) => ({
      wallet: {
        ...wallet,
        prepareTransactionRequest: async (request) => {
          if (request.to === lab.address) inFlight ??= late();
          await inFlight;
          return wallet.prepareTransactionRequest(request as never) as never;
        },
      },
    });
    assert.equal((await close({ adapt })).stopped, 2);
    await assert.rejects(later(), { code: "INSUFFICIENT_GAS" });
    await chain.pass(60);
    assert.equal(await stateOf((await (inFlight ?? assert.fail())).taskId), "stopped");
  });

  it("stops the other runs if one cannot be stopped, and then fails", async () => {
    const { member, taskId, close } = await aLab(current);
    const stuck = await order(member.key);
    const error = new DekuperError("TRANSACTION_STUCK", "It was not mined.");
    const adapt: Machine["adapt"] = ({ stopLeases }) => ({
      stopLeases: (id, indexes) => (id === stuck ? Promise.reject(error) : stopLeases(id, indexes)),
    });
    await assert.rejects(close({ adapt }), error);
    assert.equal(await stateOf(taskId), "stopped");
  });

  it("is advised for a managed run without a controller, and stops the controller of one that has it", async () => {
    const { key } = await chain.account({ balance: 10 });
    const allowances = openAllowances([key], { network: current });
    const given = [await allowances.give("ci", DOLLAR), await allowances.give("managed.0123abcd", DOLLAR)];
    const { name } = (await allowances.findUnlaunched(given)) ?? assert.fail();
    assert.equal(name, "managed.0123abcd");
    const launch = await prepareOrder(node, key, DOLLAR, (digest) => hideName(name, key.reveal(), digest));
    const orders = [(await launch()).taskId, await order(key)];
    assert.equal(await allowances.findUnlaunched(given), undefined);
    await chain.pass(120);
    await allowances.close(name, { now: true });
    assert.deepEqual(await Promise.all(orders.map(stateOf)), ["stopped", "running"]);
  });

  it("stops a controller whose key has been replaced and has no gas", async () => {
    const [{ key, address }, next] = [
      await chain.account({ balance: 10 }),
      await chain.account({ balance: 1 }),
    ];
    const { name } = await openAllowances([key], { network: current }).give("managed.0123abcd", DOLLAR);
    const launch = await prepareOrder(node, key, DOLLAR, (digest) => hideName(name, key.reveal(), digest));
    const { taskId } = await launch();
    await chain.pass(120);
    await takeGas(address);
    await openAllowances([next.key, key], { network: current }).close(name, { now: true });
    assert.equal(await stateOf(taskId), "stopped");
  });
});
