import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { createMarket } from "@dekuper/client";
import { labFetch, nodeRegistryAbi } from "@dekuper/protocol";
import { type Address, parseEther, slice } from "viem";
import { decodeInvitation } from "../../../cli/src/commands/market/invitation.ts";
import { checkInvitation, redeemInvitation, untilEndorsed } from "../../../cli/src/commands/market/redeem.ts";
import { readMemberNames } from "../../../packages/client/src/chain/lab-names.ts";
import { walletClientOf } from "../../../packages/client/src/chain/network-client.ts";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { sendAs } from "../../../packages/client/test/chain.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { askHere, jsonHere, outputHere, type RunOptions, runHere } from "../../../test/kit/in-process.ts";
import { until } from "../../../test/kit/until.ts";
import { createInvitation, type InvitationTerms } from "../../src/membership/invitations.ts";
import { carryOverRemovals, editRoster, requireEntry, rosterFile } from "../../src/membership/roster.ts";
import { openLabOnAnvil } from "./lab-on-anvil.ts";

test("a lab on an existing chain", async (t) => {
  const site = await openLabOnAnvil(t);
  const { chain, lab, founder } = site;
  const { market } = chain.deployer;
  const aUser = () => ({ stateDir: scratchFolder() });
  const invite = async (...flags: string[]) =>
    (await jsonHere<{ invitation: string }>(founder, "market", "invite", ...flags)).invitation;
  const invited = async (terms: InvitationTerms) =>
    decodeInvitation((await createInvitation(lab, terms)).invitation, terms.kind);
  const joinAs = async (user: RunOptions, invitation: string) =>
    (await jsonHere<{ account: Address }>(user, "market", "join", invitation)).account;
  const fails = async (user: RunOptions, command: string, words: RegExp) => {
    const { code, stderr } = await runHere([...command.split(" "), "--yes"], user);
    assert.match(stderr, words);
    assert.notEqual(code, 0);
  };
  const statusOf = async (address: Address) =>
    (await market.endorsements.about(address)).endorsements[0]?.status;
  const freeOf = async (address: Address) => (await market.funds(address)).free;
  /** Takes all gas from the keys, and tells which of them the next pass refills. */
  const refilled = async (...addresses: Address[]) => {
    for (const address of addresses) await chain.control.setBalance({ address, value: 0n });
    await site.server.refillAll();
    return Promise.all(addresses.map(async (address) => (await market.funds(address)).coin > 0n));
  };

  const ada = aUser();
  const first = await invite("--name", "ada", "--credits", "100");
  const address = await joinAs(ada, first);
  const intern = (await jsonHere<{ address: Address }>(ada, "allowance", "give", "intern", "10")).address;

  await t.test("admits a member once, and stores no secret", async () => {
    assert.equal(await statusOf(address), "active");
    assert.match(
      await outputHere(ada, "market", "join", first),
      /Joined lab as ada. Your balance is 90.00 credits/,
    );
    const stranger = aUser();
    await fails(stranger, `market join ${first}`, /already been used/);
    assert.deepEqual(await jsonHere(stranger, "market", "list"), []);
    assert.ok(
      !readFileSync(rosterFile(lab.folder), "utf8").includes(decodeInvitation(first, "member").secret),
    );
  });

  await t.test("lists, revokes and expires invitations, and explains bad input", async () => {
    const revoked = await invite("--name", "bob");
    await fails(founder, "market invite --name Bob", /already has an open invitation/);
    await outputHere(founder, "market", "invite", "--revoke", "bob");
    await fails(aUser(), `market join ${revoked}`, /has revoked/);
    const expired = await invite("--name", "bob", "--expires", "1s");
    const list = () => outputHere(founder, "market", "invite", "--list");
    await until("the expiry", async () => /ada +100 credits +used\n.*revoked\n.*expired/.test(await list()));
    await fails(aUser(), `market join ${expired}`, /has expired/);
    for (const [command, words] of [
      ["invite", /Give --name/],
      ["invite --name ADA", /already has a member called ada/],
      ["invite --node --name ada --replace", /name of a member/],
      ["invite --name 0xada", /not a valid name/],
      ["invite --name eve --credits lots", /--credits: got "lots"/],
      ["invite --node --credits 1", /takes no --credits/],
      ["invite --node --expires 400d", /365 days/],
      ["invite --list --node", /cannot be combined/],
      ["invite --revoke ada", /market remove ada/],
      ["issue 1 bob", /has not joined/],
      ["issue ada 50", /market issue 50 ada/],
      ["remove eve", /no member or node called "eve"/],
    ] as const)
      await fails(founder, `market ${command}`, words);
    await fails(ada, "market issue 1 ada", /founded no lab/);
  });

  await t.test("refuses malformed requests, and a signature by another key", async () => {
    const post = async (body: string) =>
      (await labFetch(lab.network.lab)(`${lab.url}/join`, { method: "POST", body })).status;
    assert.deepEqual([await post("{"), await post("null"), await post(" ".repeat(3_000))], [400, 400, 413]);
    const invitation = await invited({ kind: "member", name: "unsigned" });
    const account = { ...newSpendingKey().account, address: newSpendingKey().account.address };
    await assert.rejects(redeemInvitation(invitation, { account }, t.signal), /403/);
    await checkInvitation(invitation, undefined, t.signal);
  });

  await t.test("pays one of several racing keys, while commands use the founder's key", async () => {
    const invitation = await invited({ kind: "member", name: "racer", credits: 7n });
    const keys = [newSpendingKey(), newSpendingKey(), newSpendingKey()];
    const [outcomes] = await Promise.all([
      Promise.allSettled([...keys, ...keys].map((key) => redeemInvitation(invitation, key, t.signal))),
      outputHere(founder, "market", "issue", "2", "ada"),
      outputHere(founder, "market", "issue", "3", address),
    ]);
    assert.equal(outcomes.filter(({ status }) => status === "fulfilled").length, 2);
    assert.deepEqual((await Promise.all(keys.map(({ account }) => freeOf(account.address)))).sort(), [
      0n,
      0n,
      7n,
    ]);
    assert.equal(await freeOf(address), 95_000_000n);
  });

  await t.test(
    "refills a member and its allowance years later, up to a cap that names the remedy",
    async () => {
      await chain.pass(5 * 365 * 86_400);
      assert.deepEqual(await refilled(address, intern), [true, true]);
      for (let fills = 0; fills < 4; fills++) assert.deepEqual(await refilled(address), [true]);
      assert.deepEqual(await refilled(address, intern), [false, false]);
      assert.match(await outputHere(founder, "market", "members"), /ada has reached the cap/);
      const { stderr } = await runHere(["account", "withdraw", "1", "--yes"], ada);
      const [, remedy = ""] = /ask its founder to run `.*dekuper (.+)`/.exec(stderr) ?? assert.fail(stderr);
      await outputHere(founder, ...remedy.split(" "));
      await outputHere(ada, "account", "withdraw", "1");
      await editRoster(lab.folder, (roster) => {
        const entry = requireEntry(roster, "ada");
        entry.refills = entry.refills.map(({ at, orders }) => ({ at: at - 30 * 86_400, orders }));
      });
      assert.deepEqual(await refilled(address, intern), [true, true]);
    },
  );

  await t.test("completes a removal that failed, leaves the credits, and takes the member back", async () => {
    const backup = scratchFolder({ [rosterFile("")]: readFileSync(rosterFile(lab.folder)) });
    site.fault = async () => "request";
    await fails(founder, "market remove ada", /The removal is recorded/);
    site.fault = undefined;
    await site.server.reconcileAll();
    assert.equal(await statusOf(address), "revoked");
    assert.deepEqual(await carryOverRemovals(lab.folder, backup), ["ada"]);
    assert.deepEqual(await refilled(address, intern), [false, false]);
    await fails(ada, `market join ${first}`, /has been removed/);
    await fails(founder, "market issue 1 ada", /no longer in the lab/);
    await joinAs(ada, await invite("--name", "ada", "--credits", "6"));
    assert.deepEqual([await statusOf(address), await freeOf(address)], ["active", 100_000_000n]);
  });

  await t.test("replaces a lost key, and sends a member without credits to the founder", async () => {
    const laptop = aUser();
    const successor = await joinAs(laptop, await invite("--name", "ada", "--replace"));
    assert.deepEqual([await statusOf(address), await statusOf(successor)], ["revoked", "active"]);
    assert.match(await outputHere(laptop, "account"), /Ask the lab's founder for credits/);
    await outputHere(founder, "market", "issue", "1234567.5", "ada");
    assert.equal(await freeOf(successor), 1_234_567_500_000n);
  });

  await t.test(
    "gives a node gas, endorses it once it has registered, and lets it rejoin until it retires",
    async () => {
      const [{ account }, { account: owner }] = [newSpendingKey(), newSpendingKey()];
      const redeem = async (ownedBy = owner.address) =>
        redeemInvitation(
          await invited({ kind: "node" }),
          { account, owner: ownedBy, name: "gpu2" },
          t.signal,
        );
      await redeem();
      await site.server.reconcileAll();
      assert.equal(await statusOf(account.address), undefined);
      await sendAs(chain.network, account, {
        address: chain.network.deployment.nodeRegistry,
        abi: nodeRegistryAbi,
        functionName: "register",
        args: [slice(account.publicKey, 1), owner.address, "0x"],
      });
      await Promise.all([site.server.reconcileAll(), untilEndorsed(lab.network, account.address, t.signal)]);
      assert.deepEqual(await refilled(account.address, owner.address), [true, true]);
      await outputHere(founder, "market", "remove", "gpu2");
      assert.deepEqual(await refilled(account.address, owner.address), [false, false]);
      await assert.rejects(redeem(address), /another owner/);
      assert.deepEqual([(await redeem()).name, await statusOf(account.address)], ["gpu2", "active"]);
      const { network } = chain;
      await createMarket({ network, wallet: walletClientOf(network, owner) }).retire(account.address);
      await assert.rejects(redeem(), /has been retired/);
    },
  );

  await t.test("follows endorsements and revocations that the founder made by hand", async () => {
    const guest = newSpendingKey().account.address;
    await market.endorsements.endorseAccount(guest);
    assert.deepEqual(await refilled(guest), [true]);
    await market.endorsements.revoke(guest);
    await site.server.reconcileAll();
    assert.deepEqual([await refilled(guest), await statusOf(guest)], [[false], "revoked"]);
  });

  await t.test("tells both sides when the founder is out of gas, and continues afterwards", async () => {
    const [user, invitation] = [aUser(), await invite("--name", "w".repeat(32), "--credits", "1")];
    await chain.control.setBalance({ address: chain.deployer.address, value: 1n });
    await fails(user, `market join ${invitation}`, /founder has too little gas/);
    assert.match(site.log.join("\n"), /Cannot redeem an invitation: .* to supply the lab with gas/);
    assert.match(await outputHere(founder, "market", "members"), /Refills have stopped.* Send [\d.]+ ETH to/);
    await chain.control.setBalance({ address: chain.deployer.address, value: parseEther("1") });
    assert.equal(await freeOf(await joinAs(user, invitation)), 1_000_000n);
  });

  await t.test("tells the founder how to become a member, who can still manage the lab", async () => {
    assert.match(await outputHere(founder, "account"), /invite yourself.*market invite --name/);
    await fails(founder, `market join ${await invite("--node")}`, /not for a member\.\nhint/);
    const own = await joinAs(founder, await invite("--name", "me", "--credits", "1"));
    await outputHere(founder, "market", "issue", "1", "me");
    const { free, coin } = await market.funds(own);
    assert.deepEqual([await statusOf(own), free, coin > 0n], ["active", 2_000_000n, true]);
  });

  await t.test("lists everybody within 80 columns", async () => {
    const { seen } = await askHere(["market", "members"], founder);
    assert.match(seen, /^ada +replaced +110.00 .*\nada +active +1,234,567.50 /m);
    assert.match(seen, /^gpu2 +retired +0.00 /m);
    const table = seen.slice(seen.indexOf("MEMBER")).split("\n");
    assert.deepEqual(
      table.filter((line) => line.length > 80),
      [],
    );
  });
});

test("a lab tells its members' names only to members", async (t) => {
  const { lab, founder } = await openLabOnAnvil(t);
  const bea = newSpendingKey();
  const { invitation } = await createInvitation(lab, { kind: "member", name: "bea" });
  await redeemInvitation(decodeInvitation(invitation, "member"), bea, t.signal);
  const namesFor = (key: typeof bea) => readMemberNames(lab.network.lab ?? assert.fail(), key);
  assert.deepEqual(await namesFor(bea), new Map([[bea.account.address, "bea"]]));
  assert.equal(await namesFor(newSpendingKey()), undefined);
  await outputHere(founder, "market", "remove", "bea", "--yes");
  assert.equal(await namesFor(bea), undefined);
});
