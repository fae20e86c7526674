import assert from "node:assert/strict";
import { it } from "node:test";
import { hashTypedData, zeroAddress, zeroHash } from "viem";
import { type OwnerCommand, ownerCommandTypedData } from "../../src/index.ts";
import { deployment } from "../builders.ts";

const typedDataOf = (command: OwnerCommand) =>
  ownerCommandTypedData(deployment, zeroAddress, { command, nonce: zeroHash, expiry: 1 });
const prices = (change: object): OwnerCommand => ({
  action: "set-prices",
  rates: { gpuHour: 2_500_000n, vCpuHour: 1n, ...change },
});

it("a wallet shows an owner's prices in tokens, with the models in a fixed order", () => {
  assert.partialDeepStrictEqual(typedDataOf(prices({ gpus: { L4: 400_000n, H100: 3_000_000n } })), {
    primaryType: "SetPrices",
    message: { gpuHour: "2.5", vCpuHour: "0.000001", byModel: '{"H100":"3","L4":"0.4"}' },
  });
});

it("an owner's signature covers every part of a command", () => {
  const commands: OwnerCommand[] = [
    ...[{}, { gpuHour: 1n }, { vCpuHour: 2n }, { gpus: { L4: 1n } }, { gpus: { L4: 2n } }].map(prices),
    ...[undefined, 0, 1].map((by) => ({ action: "drain", by }) as const),
    { action: "resume" },
    { action: "reset-prices" },
  ];
  assert.equal(new Set(commands.map((one) => hashTypedData(typedDataOf(one)))).size, commands.length);
});
