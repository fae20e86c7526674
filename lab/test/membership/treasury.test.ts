import assert from "node:assert/strict";
import { test } from "node:test";
import { erc20Abi } from "viem";
import { decodeInvitation } from "../../../cli/src/commands/market/invitation.ts";
import { redeemInvitation } from "../../../cli/src/commands/market/redeem.ts";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { createInvitation } from "../../src/membership/invitations.ts";
import { readRoster, requireEntry } from "../../src/membership/roster.ts";
import { openLabOnAnvil } from "./lab-on-anvil.ts";

const STEPS = ["gas", "minting", "deposit", "endorsement"];

test("a redemption pays exactly once", async (t) => {
  const site = await openLabOnAnvil(t);
  const { lab, chain } = site;
  const { market } = chain.deployer;
  const supply = () =>
    market.publicClient.readContract({
      address: lab.network.deployment.token,
      abi: erc20Abi,
      functionName: "totalSupply",
    });

  for (const [at, step] of STEPS.entries())
    for (const fate of ["lost", "mined", "pending"] as const)
      await t.test(`if the server ends while the ${step} is ${fate}`, async () => {
        const [key, name, before] = [newSpendingKey(), `${step}-${fate}`, await supply()];
        const { address } = key.account;
        const { invitation } = await createInvitation(lab, { kind: "member", name, credits: 5n });
        const redeem = () => redeemInvitation(decodeInvitation(invitation, "member"), key, t.signal);
        let sent = 0;
        site.fault = async () => {
          if (sent++ < at) return undefined;
          if (fate === "pending") await chain.control.setAutomine(false);
          return fate === "lost" ? "request" : "answer";
        };
        await assert.rejects(redeem(), { hint: /run the same command again/ });

        // A pending transaction stays so until the next server has decided what to send.
        site.fault = async () => {
          site.fault = undefined;
          await chain.control.mine({ blocks: 1 });
          await chain.control.setAutomine(true);
          return undefined;
        };
        site.server = site.newServer();
        await redeem();

        const { free, coin } = await market.funds(address);
        assert.deepEqual([free, (await supply()) - before], [5n, 5n]);
        assert.ok(coin > (await market.coinFor(50)) && coin < (await market.coinFor(150)));
        assert.equal((await market.endorsements.about(address)).endorsements[0]?.status, "active");
        const { owed, pending, refills } = requireEntry(readRoster(lab.folder), name);
        assert.deepEqual([owed, pending, refills.length], ["0", undefined, 1]);
      });
});
