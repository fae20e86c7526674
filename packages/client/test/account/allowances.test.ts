import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Deployment, hideName, voucherOf, worth } from "@dekuper/protocol";
import { bytesToHex, type Hex, numberToHex } from "viem";
import { defaultGasOf } from "../../src/account/allowance-gas.ts";
import { deriveRootSecret, encryptName, masked } from "../../src/account/allowance-keys.ts";
import { registeredKeyOf } from "../../src/account/allowance-registry.ts";
import {
  allowanceKeyOf,
  closingKeyOf,
  listKeyOf,
} from "../../src/account/older-contracts/token-allowances.ts";
import type { RunSummary } from "../../src/chain/runs.ts";
import { spendingKeyOf } from "../../src/model/keys.ts";
import { findRunByNameOrId } from "../../src/run/find-run.ts";
import { type ConsumerOrders, overviewsOf } from "../../src/run/overview.ts";
import { spendingCsv, spendingOf } from "../../src/run/spending.ts";

const parent = spendingKeyOf(`0x${"11".repeat(32)}`);
const market = { chainId: 8453, taskRegistry: `0x${"22".repeat(20)}` } as unknown as Deployment;
const root = deriveRootSecret(parent, market);
const HOUR = 3_600;

describe("the keys of allowances", () => {
  it("never change, because money lies at their addresses", () => {
    const first = allowanceKeyOf(root, 0);
    const keys = [first, closingKeyOf(first), listKeyOf(root, "names"), listKeyOf(root, "roots")];
    assert.deepEqual(
      [
        ...keys.map(({ account }) => account.address),
        voucherOf(market, first.account.address),
        numberToHex(BigInt(encryptName(root, "names 0", "ci"))),
        registeredKeyOf({ parent: { root }, position: 0 }, "ci").account.address,
      ],
      [
        "0x8A8146BFDe1D9Ddb100Ab8585896b61eCE90DA9a",
        "0xAAD2FAE74fC9D6F6915309Db88eF305417507C46",
        "0x5dd4D1CC8Ee9Af1163A39b21a92d7932216f7c18",
        "0xCa296820BC620B88D9c409321d309e84B45a9850",
        "0xe1301ADD77f40722c93B5b30d879c53677c66638",
        "0x3677320b9cdde8c8fe23a2ca59f3d5bcb980fad4cfa1b886a05e7820671c21b",
        "0xc5134f2e9fCFeedE407dfAd61194ec6FDeD063Ba",
      ],
    );
  });

  it("differ for each position, parent and market", () => {
    const roots = [
      root,
      deriveRootSecret(allowanceKeyOf(root, 0), market),
      deriveRootSecret(parent, { ...market, chainId: 10 }),
      deriveRootSecret(parent, { ...market, taskRegistry: `0x${"33".repeat(20)}` }),
    ];
    const secrets = roots.flatMap((one) => [0, 1].map((at) => bytesToHex(allowanceKeyOf(one, at).reveal())));
    assert.equal(new Set(secrets).size, 8);
  });

  it("hide that two entries are equal", () => {
    const first = masked(root, "roots 0", root);
    assert.notDeepEqual(first, masked(root, "roots 1", root));
    assert.deepEqual(masked(root, "roots 0", first), root);
  });
});

describe("the gas of an allowance", () => {
  // One order costs 1 wei.
  const sent = (parent: bigint, more = {}) =>
    defaultGasOf({ parent, held: 0n, advised: 20n, money: 0n, siblings: 0, ...more });

  it("pays for an order per hundredth of a token, and for at least 20", () => {
    assert.deepEqual(
      [100_000_000n, 1_000_000n, 1n].map((money) => sent(1_000_000n, { money })),
      [10_000n, 100n, 20n],
    );
    assert.deepEqual([sent(1_000n, { held: 15n }), sent(20n, { held: 15n })], [5n, 0n]);
  });

  it("is a fifth of its parent's at most, but four orders if that is no more than half", () => {
    const money = 100_000_000n;
    assert.deepEqual(
      [1_000n, 50n, 10n, 6n].map((parent) => sent(parent, { money })),
      [200n, 10n, 4n, 3n],
    );
  });

  it("leaves a tenth to a parent that gives thirty", () => {
    let parent = 10_000n;
    for (let siblings = 0; siblings < 30; siblings++) parent -= sent(parent, { money: 10n ** 12n, siblings });
    assert.ok(parent > 1_000n, `${parent}`);
  });
});

let orders = 0;

/** A key's orders at 3.60 an hour, each with its name and its hours. One without an end is running. */
function ordered(allowance: string | undefined, ...runs: [string, number, number?][]): ConsumerOrders {
  const key = allowance === undefined ? parent : allowanceKeyOf(root, orders);
  const consumer = key.account.address;
  const tasks = runs.map(([name, from, until]): RunSummary => {
    const taskId: Hex = `0x${`${++orders}`.padEnd(64, "f")}`;
    const [ratePerHour, orderedAt, endedAt] = [3_600_000n, from * HOUR, until && until * HOUR];
    const paid = endedAt === undefined ? 0n : worth(ratePerHour, orderedAt, endedAt);
    const clock = { taskId, ratePerHour, paid, endedAt, state: until ? "completed" : "running" } as const;
    const order = {
      specDigest: taskId,
      label: hideName(name, key.reveal(), taskId),
      duration: 1e6,
      prepaid: 1,
    };
    return { ...clock, consumer, order, orderedAt, leases: [{ ...clock, index: 0, node: consumer }] };
  });
  return { key, consumer, allowance, tasks };
}

const listed = (...keys: ConsumerOrders[]) => overviewsOf(keys, [], new Map(), 10 * HOUR);

describe("the runs of allowances", () => {
  const runs = listed(
    ordered(undefined, ["train", 1, 2]),
    ordered("ci", ["train", 8], ["lint", 2, 5]),
    ordered("ada", ["train", 3, 4]),
  );

  it("never take a name from the account's own, and answer to ALLOWANCE/NAME", () => {
    const meant = ["train", "", "ci/train", "ada/train", "lint"].map(
      (text) => findRunByNameOrId(runs, text).allowance,
    );
    assert.deepEqual(meant, [undefined, undefined, "ci", "ada", "ci"]);
    assert.throws(() => findRunByNameOrId(runs, "ada/lint"), { code: "NOT_FOUND" });
  });

  it("sum by allowance and run, with the time that falls into the period", () => {
    const sums = (from?: number, until?: number) =>
      spendingOf(runs, { from: from && from * HOUR, until: until && until * HOUR }).map(
        ({ allowance, cost, runs }) =>
          `${allowance} ${cost}: ${runs.map((run) => `${run.name} ${run.cost}`)}`,
      );
    assert.deepEqual(sums(), [
      "null 3600000: train 3600000",
      "ada 3600000: train 3600000",
      "ci 18000000: lint 10800000,train 7200000",
    ]);
    assert.deepEqual(sums(undefined, 3), ["null 3600000: train 3600000", "ci 3600000: lint 3600000"]);
    assert.deepEqual(sums(3, 9), ["ada 3600000: train 3600000", "ci 10800000: lint 7200000,train 3600000"]);
    assert.deepEqual(sums(9, 24), ["ci 3600000: train 3600000"]);
  });

  it("have names that stay text in terminals, paths and spreadsheets, whatever their holder has written", () => {
    const names = ["\u001b[2J", "../../x", '=HYPERLINK("a")', "-1+a"];
    const hostile = listed(
      ordered("ci", ...names.map((name, at): [string, number, number] => [name, at + 1, 9])),
    );
    const [head, ...rows] = spendingCsv(spendingOf(hostile), { symbol: "@USD", decimals: 6 })
      .trim()
      .split("\r\n");
    assert.equal(head, "allowance,run,id,account,started,cost,token");
    assert.deepEqual(
      rows.map((row) => row.split(",")[1]),
      ["__2_", "______x", "____________a__", "'-1_a"],
    );
    assert.match(rows[0] ?? "", /^ci,.*,1970-01-01T01:00:00Z,28\.8,'@USD$/);
  });
});
