import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { daysOf, reportPeriodsAt } from "../../../features/provide/periods.ts";
import { isAnnounced, parsePriceDraft, priceDraftOf } from "../../../features/provide/prices.ts";

const token = { symbol: "USDC", decimals: 6 };
const a100 = {
  gpus: 8,
  gpuModel: "A100",
  gpuMemoryMiB: 81_920,
  vCpus: 8,
  memoryMiB: 1,
  storageMiB: 1,
  count: 1,
  gpuHour: 1_400_000n,
};
const rates = { gpuHour: 2_000_000n, vCpuHour: 1_234n, gpus: { "a100 80GB+": 1_400_000n, B200: 6_000_000n } };
const node = { rates, machines: [a100, { ...a100, gpuModel: "H100" }, { ...a100, gpus: 0, gpuModel: "" }] };

describe("the console's price form", () => {
  const draft = priceDraftOf(node, token);

  it("has a field for each model, and changes no price that was not edited", () => {
    assert.deepEqual(draft.gpus, { "a100 80GB+": "1.40", B200: "6.00", H100: "" });
    assert.deepEqual(parsePriceDraft(draft, token), rates);
  });

  it("refuses text that is not a price", () => {
    for (const text of ["-1", "2,500", "1e3", "cheap", "0.0000001"])
      assert.equal(parsePriceDraft({ ...draft, gpus: { H100: text } }, token), undefined, text);
    assert.equal(parsePriceDraft({ ...draft, vCpuHour: "" }, token), undefined);
  });

  it("notices that the chain still has other prices", () => {
    assert.equal(isAnnounced(node, node), true);
    assert.equal(isAnnounced(node, { rates, machines: [{ ...a100, gpuHour: 1n }] }), false);
    assert.equal(isAnnounced(node, { ...node, rates: { ...rates, vCpuHour: 1n } }), false);
  });
});

it("an earnings report covers the last 30 days or a calendar month, in UTC", () => {
  const periods = reportPeriodsAt(new Date("2028-02-10T23:59:00Z")).slice(0, 4);
  assert.deepEqual(
    periods.map((period) => [period.label, daysOf(period)[0], daysOf(period).at(-1)]),
    [
      ["Last 30 days", "2028-01-12", "2028-02-10"],
      ["February 2028", "2028-02-01", "2028-02-29"],
      ["January 2028", "2028-01-01", "2028-01-31"],
      ["December 2027", "2027-12-01", "2027-12-31"],
    ],
  );
});
