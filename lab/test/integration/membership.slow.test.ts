import assert from "node:assert/strict";
import { test } from "node:test";
import { createMarket, readKeyFile } from "@dekuper/client";
import {
  nodeRegistryAbi,
  quoteTypedData,
  registryPublicKey,
  signedQuote,
  taskIdOf,
  taskRegistryAbi,
} from "@dekuper/protocol";
import { keccak256 } from "viem";
import { stateFolder } from "../../../cli/src/base/folders.ts";
import { decodeInvitation } from "../../../cli/src/commands/market/invitation.ts";
import { redeemInvitation, untilEndorsed } from "../../../cli/src/commands/market/redeem.ts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { sendAs } from "../../../packages/client/test/chain.ts";
import { jsonHere, outputHere } from "../../../test/kit/in-process.ts";
import { until } from "../../../test/kit/until.ts";
import { User } from "../../../test/kit/user.ts";
import { labRoutes } from "../../src/founder/routes.ts";
import { findEntry, readRoster } from "../../src/membership/roster.ts";
import { TestLab } from "../founder/test-lab.ts";

test("members and nodes on the embedded chain", async (t) => {
  await using site = await TestLab.open({
    routes: (lab, cleanup) => labRoutes(lab, cleanup, (line) => t.diagnostic(line)),
  });
  const { network, folder } = site.lab;
  const { deployment } = network;
  const market = createMarket({ network });
  await using founder = new User({ stateDir: stateFolder(site.env), env: { DEKUPER_UNIT_DIR: site.home } });
  await using ada = new User();
  const invite = async (...flags: string[]) =>
    (await jsonHere<{ invitation: string }>(founder, "market", "invite", ...flags)).invitation;
  const node = newSpendingKey().account;

  await t.test("a member is paid once, although its command and the server are killed", async () => {
    await site.stop();
    const invitation = await invite("--name", "ada", "--credits", "100");
    assert.match(await ada.start("market", "join", invitation).said(1), /is unavailable/);
    await using server = founder.start("market", "serve");
    await until("the server", () => market.head().catch(() => undefined), { context: () => server.tail() });
    const joining = ada.start("market", "join", invitation);
    const isDepositSigned = (): boolean => {
      const roster = readRoster(folder);
      return Number(roster.payment?.credits) > 0 || findEntry(roster, "ada")?.owed === "0";
    };
    await until("the deposit", isDepositSigned, { intervalMs: 20, context: () => joining.tail() });
    for (const { child } of [server, joining]) child.kill("SIGKILL");
    await Promise.all([server.ended, joining.ended]);
    await site.start();
    const said = await ada.shell(`echo ${invitation} | dekuper market join -`).output();
    assert.match(said, /Joined lab as ada. Your balance is 100.00 credits.\n.*could rewrite/);
  });

  await t.test("the server endorses a node by itself once it has registered", async () => {
    const owner = newSpendingKey().account.address;
    const invitation = decodeInvitation(await invite("--node"), "node");
    await redeemInvitation(invitation, { account: node, owner, name: "gpu2" }, t.signal);
    const args = [registryPublicKey(node.publicKey), owner, "0x"];
    await sendAs(network, node, {
      address: deployment.nodeRegistry,
      abi: nodeRegistryAbi,
      functionName: "register",
      args,
    });
    await untilEndorsed(network, node.address, t.signal);
  });

  await t.test("an allowance is refilled unasked, and its runs count as the member's use", async () => {
    await outputHere(ada, "allowance", "give", "intern", "10", "--export", ada.path("intern.key"));
    const { account } = readKeyFile(ada.read("intern.key"));
    const intern = createMarket({ network, wallet: walletClientOf(network, account) });
    const plenty = await market.coinFor(100);
    await until("a refill", async () => (await market.funds(account.address)).coin > plenty);

    const order = { specDigest: keccak256("0x01"), label: keccak256("0x02"), duration: 600, prepaid: 600 };
    const taskId = taskIdOf(deployment, account.address, order);
    const expiry = Number((await market.head()).timestamp) + 120;
    const terms = { taskId, index: 0, ratePerHour: 3_600_000n, expiry, nonce: 0n };
    await intern.createTask(order, [
      signedQuote(terms, await node.signTypedData(quoteTypedData(deployment, terms))),
    ]);
    assert.partialDeepStrictEqual(await jsonHere(founder, "market", "members"), {
      members: [{ name: "ada", status: "active", runs: 1, running: 1 }],
      nodes: [{ name: "gpu2", status: "active", runs: 1, running: 1 }],
    });
    const registry = { address: deployment.taskRegistry, abi: taskRegistryAbi };
    await sendAs(network, node, {
      ...registry,
      functionName: "complete",
      args: [taskId, 0n, keccak256("0x")],
    });
    const { paid } = await market.run(taskId);
    assert.ok(paid > 0n);
    await Promise.all([founder.run("market", "issue", "50", "ada"), founder.run("market", "remove", "gpu2")]);
    assert.partialDeepStrictEqual(await jsonHere(founder, "market", "members"), {
      members: [{ spent: `${paid}`, balance: `${150_000_000n - paid}`, running: 0 }],
      nodes: [{ earned: `${paid}`, status: "removed" }],
    });
  });
});
