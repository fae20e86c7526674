import type { TokenInfo } from "@dekuper/client/internal/account";
import type { LeaseStatus } from "@dekuper/node";
import { formatMoney, formatTime, shortAddress } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";

/** Returns true if a lease has been ordered and still needs its machines. */
export const isRunning = ({ phase, hiredAt }: LeaseStatus): boolean =>
  phase !== "over" && (phase !== "waiting" || hiredAt !== undefined);

export function printLeases(out: Terminal, leases: readonly LeaseStatus[], token: TokenInfo): void {
  printTable(
    out,
    [
      { title: "RUN" },
      { title: "STATE" },
      { title: "USES" },
      { title: "AN HOUR", right: true },
      { title: "SINCE (UTC)", spare: 1 },
      { title: "CONSUMER", spare: 2 },
    ],
    leases.map(({ taskId, phase, gpus, model = "-", ratePerHour, hiredAt = 0, consumer, isController }) => [
      taskId.slice(0, 10),
      phase,
      gpus > 0 ? `${gpus}x ${model}` : isController ? "controller" : model,
      ratePerHour === undefined ? "-" : formatMoney(BigInt(ratePerHour), token),
      formatTime(hiredAt).replace(/^\d+-(.*):\d+Z$/, "$1"),
      consumer === undefined ? "-" : shortAddress(consumer),
    ]),
  );
}
