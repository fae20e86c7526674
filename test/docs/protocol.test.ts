import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { oracleConfigSchema } from "../../oracle/src/config/schema.ts";
import { KEY_TIMEOUT_SECONDS, START_TIMEOUT_SECONDS } from "../../oracle/src/leases/plan/lease.ts";
import { PARTITION_TIMEOUT_SECONDS } from "../../oracle/src/peers/mesh/sites.ts";
import * as protocol from "../../packages/protocol/src/index.ts";
import { read } from "./checkout.ts";

/** The cells of each row of the table under a heading or a line that begins like this. */
function rowsAfter(page: string, start: string): string[][] {
  const [, rest = ""] = page.split(`\n${start}`);
  const lines = rest.split("\n").slice(rest.split("\n").findIndex((line) => line.startsWith("| ---")) + 1);
  const end = lines.findIndex((line) => !line.startsWith("|"));
  return lines.slice(0, end).map((line) =>
    line
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

function inWords(seconds: number): string {
  const units = [
    ["day", 86_400],
    ["hour", 3_600],
    ["minute", 60],
  ] as const;
  const [unit, size] = units.find(([, size]) => seconds % size === 0) ?? ["second", 1];
  return `${seconds / size} ${unit}${seconds === size ? "" : "s"}`;
}

/** Reads a private constant from a source file: a number, or a product of numbers and other constants of the file. */
function constantIn(file: string, name: string): number {
  const value = new RegExp(`\\b${name} = ([^;]+);`).exec(read(file))?.[1];
  assert.ok(value !== undefined, `${file} has no constant ${name}`);
  const factors = value.split("*").map((factor) => factor.trim());
  return factors.reduce(
    (product, factor) =>
      product * (/^[\d_]+$/.test(factor) ? Number(factor.replaceAll("_", "")) : constantIn(file, factor)),
    1,
  );
}

describe("docs/reference/protocol.md", () => {
  it("has the same limits and times as the code", () => {
    const table = rowsAfter(read("docs/reference/protocol.md"), "## Limits and times");
    const rows = new Map(table.map(([what = "", value = ""]) => [what, value]));
    const expected = {
      "Nodes of one task, at most": `${protocol.MAX_LEASES}`,
      "Longest time limit of a command": inWords(protocol.MAX_RUN_SECONDS),
      "Extra time ordered for handing over the result": inWords(protocol.HAND_OVER_SECONDS),
      "Prepaid time, unless the task is shorter": inWords(protocol.PREPAID_SECONDS),
      "Minimum charge after a `stop` or a result": inWords(protocol.MIN_SECONDS),
      "Time to claim after the money or the clock has ended": inWords(protocol.CLAIM_SECONDS),
      "Highest fee that a market can have": `${constantIn("contracts/MarketFee.sol", "MAX_FEE_BPS") / 100} %`,
      "A signed price is valid for": inWords(protocol.QUOTE_SECONDS),
      "A node deletes a prepared container if its client is silent for": inWords(protocol.PREPARED_SECONDS),
      "A node gives up a lease without the task's key after": `${KEY_TIMEOUT_SECONDS} seconds`,
      "The same, while the client is still waiting for its RPC to show the order":
        inWords(START_TIMEOUT_SECONDS),
      "A node gives up without the run's other providers after": inWords(PARTITION_TIMEOUT_SECONDS),
      "The client stops a node whose command has not started after": inWords(
        constantIn("packages/client/src/lease/watch/standstill.ts", "START_TIMEOUT_SECONDS"),
      ),
      "More time for that if the image is private": inWords(
        constantIn("packages/client/src/lease/watch/standstill.ts", "IMAGE_PULL_SECONDS"),
      ),
      "A node keeps a fetched result for": inWords(protocol.KEPT_FETCHED_SECONDS),
      "A node keeps an unfetched result for": inWords(protocol.KEPT_SECONDS),
      "A node keeps a project's inputs, caches and volumes, by default, for": inWords(
        oracleConfigSchema.shape.volumes.parse(undefined).keep,
      ),
      "Clients ignore nodes that were silent on the chain for": inWords(
        constantIn("packages/client/src/chain/nodes.ts", "MAX_ANNOUNCEMENT_AGE_SECONDS"),
      ),
    };
    assert.deepEqual(Object.fromEntries(rows), expected);
  });
});

describe("docs/concepts/billing.md", () => {
  it("has an example whose amounts are what the contracts pay", () => {
    const RATE = 16_000_000n;
    const FEE_BPS = 200n;
    const amounts = (units: bigint) => (Number(units) / 1e6).toFixed(2);
    const page = read("docs/concepts/billing.md");
    const rows = rowsAfter(page, "**An example.**");
    assert.equal(rows.length, 4);
    for (const [time = "", what = "", balance, locked, paid, fee] of rows) {
      const [hours = 0, minutes = 0] = time.split(":").map(Number);
      const now = hours * 3_600 + minutes * 60;
      const isOver = what === "The run ends";
      const paidUnits = protocol.worth(RATE, 0, now);
      const lockedUnits = isOver ? 0n : protocol.worth(RATE, now, now + protocol.PREPAID_SECONDS);
      assert.deepEqual(
        [balance, locked, paid, fee],
        [40_000_000n - paidUnits - lockedUnits, lockedUnits, paidUnits, (paidUnits * FEE_BPS) / 10_000n].map(
          amounts,
        ),
        time,
      );
    }
    const total = protocol.worth(RATE, 0, 4_500);
    assert.ok(page.includes(`the provider receives ${amounts(total - (total * FEE_BPS) / 10_000n)}`));
    assert.ok(page.includes(`she would have paid ${amounts(protocol.worth(RATE, 0, 4_200))}`));
  });
});
