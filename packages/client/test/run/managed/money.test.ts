import { deepEqual, equal, fail, match, ok, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { bytesToHex, bytesToString, zeroHash } from "viem";
import {
  ALLOWANCE_NAME,
  type Allowance,
  isManagedName,
  withDataKeys,
} from "../../../src/account/allowance.ts";
import { NodeToNodeCopier } from "../../../src/data/copy.ts";
import { eligibleNodes } from "../../../src/lease/order/chosen-nodes.ts";
import { newSpendingKey, type SpendingKey, taskKeyOf } from "../../../src/model/keys.ts";
import type { DeclinedOffer, FoundOffer } from "../../../src/model/offer.ts";
import { mergeProviderChoices } from "../../../src/model/provider-choice.ts";
import { decodeRecord } from "../../../src/model/record-format.ts";
import {
  BRIEF_FORMAT,
  type ControllerBrief,
  controllerInputsOf,
  keysOfBrief,
  requireOwnProtocol,
} from "../../../src/run/managed/brief.ts";
import { budgetMarginOf } from "../../../src/run/managed/budget.ts";
import { newManagedName } from "../../../src/run/managed/control.ts";
import { readOvertimeCost } from "../../../src/run/managed/overtime.ts";
import type { Controller, RunRequest } from "../../../src/run/record.ts";
import { address, aSpec } from "../../builders.ts";

const HOUR = 3_600;
const lease = { taskId: zeroHash, index: 0, node: address(1) };

describe("a managed run's budget", () => {
  function warningFor(budget: bigint, rates: bigint[], declined: DeclinedOffer[] = []): string | undefined {
    const offers = rates.map((ratePerHour) => ({ ratePerHour }) as FoundOffer);
    const task = { spec: aSpec({ duration: HOUR }), budget };
    return budgetMarginOf(task, { offers, hires: 1, declined }, { symbol: "USDC", decimals: 6 }).warning;
  }

  it("raises a warning only if it cannot pay for a move to the cheapest other provider", () => {
    const rates = [1_200_000n, 6_000_000n, 2_400_000n];
    equal(warningFor(2_900_000n, rates), undefined);
    match(warningFor(2_899_999n, rates) ?? "", /may not cover a move.* 2\.90 USDC\.$/);
  });

  it("raises one if all other providers exceed it, and none if there is no other", () => {
    const dear = {
      node: address(2),
      provider: "dear",
      words: "may cost 7 USDC",
      isForNow: false,
      limit: "budget",
    } as const;
    match(warningFor(1_400_000n, [1_200_000n], [dear]) ?? "", /: dear may cost 7 USDC\.$/);
    equal(warningFor(1_400_000n, [1_200_000n]), undefined);
  });

  it("pays for its share of the overtime that the controller has used", async () => {
    const market = {
      run: async () => ({ orderedAt: 0, order: { duration: 13 * HOUR + 600 }, ratePerHour: 60n }) as never,
    };
    const costAfter = (hours: number, change: Partial<Controller> = {}, wishes: RunRequest[] = []) => {
      const controller = { allowance: "", runs: 1, lease, overtimeSeconds: 10 * HOUR, ...change };
      return readOvertimeCost(market, { controller, wishes }, hours * HOUR);
    };
    deepEqual(await Promise.all([2, 5, 99].map((hours) => costAfter(hours))), [0n, 120n, 600n]);
    equal(await costAfter(5, { runs: 3 }), 40n);
    equal(await costAfter(9, { goneAt: 4 * HOUR }), 60n);
    equal(await costAfter(5, {}, [{ id: "a", kind: "extend", seconds: HOUR }]), 60n);
    equal(await costAfter(99, { overtimeSeconds: undefined }), 0n);
  });
});

describe("a resumed managed run", () => {
  const seedOf = (key: SpendingKey): Uint8Array => taskKeyOf(key, zeroHash).reveal();

  it("has the first run's data key, which follows from the allowances' names, also below a lab's member", () => {
    const first = newManagedName();
    const names = [first, newManagedName(newManagedName(first)), newManagedName()];
    ok(names.every((name) => isManagedName(name) && ALLOWANCE_NAME.test(name)));
    const anAllowance = (name: string) => ({ name, key: newSpendingKey() }) as Allowance;
    const children = [...names, `${first}.mine`].map(anAllowance);
    const [member] = withDataKeys([{ ...anAllowance("member"), children }]);
    const own = children.map(({ key }) => seedOf(key));
    deepEqual(
      member?.children?.map(({ key }) => seedOf(key)),
      [own[0], own[0], own[2], own[3]],
    );
  });

  it("has the earlier keys in its brief, which a controller of another protocol refuses", async () => {
    const [key, consumer, data] = [newSpendingKey(), newSpendingKey(), newSpendingKey()];
    const hexOf = (one: SpendingKey) => bytesToHex(one.reveal());
    const textOf = async (change: Partial<ControllerBrief>): Promise<string> => {
      const brief = {
        allowance: "",
        key: hexOf(key),
        parent: address(1),
        records: [],
        waitSeconds: 0,
        roomBytes: 0,
      };
      const [file = fail()] = controllerInputsOf({ ...brief, ...change }, undefined).files;
      return bytesToString(await file.read(0, file.size));
    };
    const earlierKeys = { consumer: hexOf(consumer), data: hexOf(data) };
    const texts = await Promise.all([{ overtimeSeconds: HOUR }, { bucket: {} }, { earlierKeys }].map(textOf));
    const [own = fail()] = texts.map((text) => decodeRecord(BRIEF_FORMAT, text));
    requireOwnProtocol(own);
    throws(() => requireOwnProtocol({ ...own, protocol: own.protocol + 1 }), {
      code: "VERSION_UNSUPPORTED",
      hint: /founder/,
    });
    const stored = decodeRecord(BRIEF_FORMAT, JSON.stringify({ ...own, version: 1, protocol: undefined }));
    throws(() => requireOwnProtocol(stored), { hint: /machine that launches/ });
    deepEqual(
      texts.map((text) => keysOfBrief(decodeRecord(BRIEF_FORMAT, text)).map(seedOf)),
      [[seedOf(key)], [seedOf(key)], [seedOf(data), seedOf(data)]],
    );
  });

  it("copies its saved work from node to node, with a ticket of the earlier key", async () => {
    const asked: string[] = [];
    const linksOf = (name: string) =>
      ({ ask: async (_: unknown, kind: string) => void asked.push(`${name} ${kind}`) }) as never;
    const chunk = { name: zeroHash, at: { node: address(2), tree: zeroHash }, owner: linksOf("earlier") };
    await new NodeToNodeCopier(linksOf("new"), lease.node, lease).copy([chunk], () => undefined);
    deepEqual(asked, ["earlier parts", "new copy"]);
  });
});

it("the controller's provider is not reported as one that the user has excluded", async () => {
  const nodes = async () => [1, 2].map((at) => ({ address: address(at), offer: { name: "" } }) as never);
  const choice = mergeProviderChoices(
    { never: [address(1)], controllers: [address(1)] },
    { never: [address(2)] },
  );
  const { declined } = await eligibleNodes({ nodes }, "user-namespace", choice);
  deepEqual(
    declined.map(({ words }) => words),
    ["was chosen for the controller", "is excluded by `never`"],
  );
});
