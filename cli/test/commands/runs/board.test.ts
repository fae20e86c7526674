import assert from "node:assert/strict";
import { it } from "node:test";
import { type Address, getAddress, pad } from "viem";
import { boardOf } from "../../../../packages/client/src/transport/board.ts";
import { printBoard } from "../../../src/commands/runs/board.ts";
import { onScreen, overlongLines } from "../../screen.ts";

const [ada, bea, gpu1, gpu2, gpu3] = [1, 2, 3, 4, 5].map((at) =>
  getAddress(pad(`0x${at}a`, { size: 20 })),
) as [Address, Address, Address, Address, Address];
const ticket = { gpus: 1, gpuModel: "", duration: 7_200, since: 700, isSilent: false, isStarting: false };
const loaded = (loadPercent: number) => ({ loadPercent, memoryBytes: 0 });
const lease = { taskId: pad("0x1"), index: 0, since: 400 };

it("the board lists each waiting run once, with its best place, and says which workstation is missing", () => {
  const [first, second] = [
    { ...ticket, id: pad("0x1"), member: bea },
    { ...ticket, id: pad("0x2"), member: ada, gpus: 2, isSilent: true },
  ];
  const board = boardOf(
    new Map([
      [
        gpu1,
        {
          leases: [
            { ...lease, member: ada, gpus: 2, endsAt: 4_600, use: [97, 0].map(loaded), idleSince: 990 },
            { ...lease, member: ada, gpus: 1, endsAt: 8_200, use: [loaded(0)], idleSince: 500 },
            { ...lease, member: ada, gpus: 1 },
            { ...lease, member: bea, gpus: 0 },
          ],
          tickets: [
            { ...second, position: 2 },
            { ...first, position: 3, startsAt: 4_600 },
          ],
        },
      ],
      [gpu2, { leases: [], tickets: [{ ...first, position: 1, startsAt: 1_600 }] }],
      [gpu3, "unreachable"],
    ] as never),
    new Map([[ada, "ada"]]),
  );
  const { out, seen } = onScreen();
  printBoard(out, board, (node) => `gpu${[gpu1, gpu2, gpu3].indexOf(node) + 1}`, 1_000);
  assert.match(seen(), /FREE BY\ngpu1 +ada +2 +97% 0% +10m +in 1h\n.* 1 +idle 8m .*\n.* 1 +- +10m +-\n\n/);
  assert.match(
    seen(),
    /\n +1 +0x0000…002a +1 +2h +5m +in 10m +gpu1, gpu2\n +2 +ada +2 +2h +5m +skipped +gpu1\n\n/i,
  );
  assert.match(seen(), /gpu3 does not answer.*All\smembers\ssee\sthis/s);
  assert.deepEqual(overlongLines(seen()), []);
});
