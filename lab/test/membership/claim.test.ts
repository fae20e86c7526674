import assert from "node:assert/strict";
import { it } from "node:test";
import { type Address, toHex } from "viem";
import { claim } from "../../src/membership/claim.ts";
import { hashOfSecret } from "../../src/membership/invitations.ts";
import type { Roster, StoredInvitation } from "../../src/membership/roster.ts";

const key = (number: number): Address => toHex(number, { size: 20 });

/** Each invitation's secret is its position. They expire at time 100. */
function aRoster(...invitations: Partial<StoredInvitation>[]) {
  const roster: Roster = {
    entries: [],
    invitations: invitations.map((one, at) => ({
      hash: hashOfSecret(`${at}`),
      kind: "member",
      credits: "5",
      expiresAt: 100,
      ...one,
    })),
  };
  const redeem = (
    at: number,
    by: number,
    { now = 0, name = "gpu1.example.org", kind = invitations[at]?.kind ?? "member" } = {},
  ) => claim(roster, { kind, secret: `${at}`, address: key(by), name }, new Map(), now);
  return { roster, redeem };
}

it("lets the first key repeat its redemption, even after the expiry, and owes it the credits once", () => {
  const { redeem } = aRoster({ name: "ada" });
  redeem(0, 1);
  assert.equal(redeem(0, 1, { now: 1_000 }).owed, "5");
  assert.throws(() => redeem(0, 2), { refusal: "used" });
});

it("refuses unknown, expired, revoked and wrong-kind invitations", () => {
  const { redeem, roster } = aRoster({ name: "ada" }, { name: "bob", isRevoked: true });
  assert.throws(() => redeem(2, 1), { refusal: "unknown" });
  assert.throws(() => redeem(0, 1, { now: 100 }), { refusal: "expired" });
  assert.throws(() => redeem(1, 1), { refusal: "revoked" });
  assert.throws(() => redeem(0, 1, { kind: "node" }), { refusal: "wrong-kind" });
  assert.deepEqual(roster.entries, []);
});

it("leaves an invitation open if another member's key presents it", () => {
  const { redeem } = aRoster({ name: "ada" }, { name: "bob" }, { kind: "node" });
  redeem(0, 1);
  for (const at of [1, 2]) assert.throws(() => redeem(at, 1), { refusal: "key-in-use", holder: "ada" });
  assert.equal(redeem(1, 2).name, "bob");
});

it("keeps the refills of a key that is invited again, and revokes a key that is replaced", () => {
  const { redeem, roster } = aRoster({ name: "ada" }, { name: "ada" }, { name: "Ada" });
  redeem(0, 1).refills.push({ at: 0, orders: 7 });
  assert.partialDeepStrictEqual(redeem(1, 1), { owed: "10", refills: [{ orders: 7 }] });
  redeem(2, 2);
  assert.deepEqual(
    roster.entries.map(({ pending }) => pending),
    ["revoke", "endorse"],
  );
});

it("names nodes after their hosts, but never with a name that is taken, promised or unprintable", () => {
  const { redeem } = aRoster({ name: "ada" }, ...Array(5).fill({ kind: "node" }));
  const nodes = [
    redeem(1, 1),
    redeem(2, 2),
    redeem(3, 3, { name: "ADA" }),
    redeem(4, 4, { name: "\x1b[2J" }),
    redeem(5, 2),
  ];
  assert.deepEqual(
    nodes.map(({ name }) => name),
    ["gpu1", "gpu1-2", "ADA-2", "node", "gpu1-2"],
  );
});
