import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeInvitation } from "../../../cli/src/commands/market/invitation.ts";
import { redeemInvitation } from "../../../cli/src/commands/market/redeem.ts";
import { newSpendingKey } from "../../../packages/client/src/model/keys.ts";
import { jsonHere, outputHere, runHere } from "../../../test/kit/in-process.ts";
import { nextMonthOf } from "../../src/membership/renewals.ts";
import { unixNow } from "../../src/membership/roster.ts";
import { openLabOnAnvil } from "./lab-on-anvil.ts";

const monthsAhead = (count: number): number =>
  count === 0 ? unixNow() : nextMonthOf(monthsAhead(count - 1));

test("monthly credits", async (t) => {
  const site = await openLabOnAnvil(t);
  const { chain, founder } = site;
  const join = async (...flags: string[]) => {
    const { invitation } = await jsonHere<{ invitation: string }>(founder, "market", "invite", ...flags);
    const key = newSpendingKey();
    await redeemInvitation(decodeInvitation(invitation, "member"), key, t.signal);
    return async () => Number((await chain.deployer.market.funds(key.account.address)).free) / 1e6;
  };
  const restartIn = (months: number): Promise<void> => {
    site.server = site.newServer();
    return site.server.renewAll(monthsAhead(months));
  };
  let ada = await join("--name", "ada", "--credits", "100", "--monthly");

  await t.test("come once a month, even if two servers look at once", async () => {
    await restartIn(0);
    assert.equal(await ada(), 100);
    await Promise.all([restartIn(1), restartIn(1)]);
    await restartIn(1);
    assert.equal(await ada(), 200);
    assert.match(
      await outputHere(founder, "market", "members"),
      /MONTHLY.*\nada +active +200.00 +0.00 +100.00 /,
    );
  });

  await t.test("come once if the deposit or its answer is lost", async () => {
    for (const [months, lost] of [
      [2, "request"],
      [3, "answer"],
    ] as const) {
      let sent = 0;
      // The first transaction issues the credits.
      site.fault = async () => (sent++ < 1 ? undefined : lost);
      await restartIn(months);
      site.fault = undefined;
      await restartIn(months);
      await restartIn(months);
      assert.equal(await ada(), 100 * (months + 1));
    }
  });

  await t.test("continue after a boot with a wrong clock", async () => {
    for (const months of [600, 3, 4]) await restartIn(months);
    assert.equal(await ada(), 600);
  });

  await t.test("pass to a new key, which does not get this month's again", async () => {
    const old = ada;
    ada = await join("--name", "ada", "--replace");
    await restartIn(4);
    await restartIn(5);
    assert.deepEqual([await old(), await ada()], [600, 100]);
  });

  await t.test("can be started, changed and ended, and end with the membership", async () => {
    const bob = await join("--name", "bob");
    const issue = (amount: string) => outputHere(founder, "market", "issue", amount, "bob", "--monthly");
    assert.match(await issue("10"), /bob gets 10 credits now, and again each month from \d{4}-\d\d-01/);
    assert.match(await issue("30"), /bob gets 30 credits each month/);
    await outputHere(founder, "market", "remove", "ada", "--yes");
    await restartIn(6);
    await issue("0");
    await restartIn(7);
    assert.deepEqual([await ada(), await bob()], [100, 40]);
    assert.match(
      (await runHere(["market", "issue", "5", "ada", "--monthly"], founder)).stderr,
      /not a member/,
    );
    assert.match(
      (await runHere(["market", "invite", "--name", "cy", "--monthly"], founder)).stderr,
      /needs --credits/,
    );
  });
});
