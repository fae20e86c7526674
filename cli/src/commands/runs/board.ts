/** The part of `dekuper gpus` that only a lab has: who uses its GPUs, and who waits for them. */

import { type Board, type BoardGap, describeLoad } from "@dekuper/client/internal/offers";
import type { Address } from "viem";
import { formatSeconds, shortAddress } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";

/** A sweep can queue hundreds of runs. */
const MAX_QUEUE_ROWS = 20;

const GAPS: Readonly<Record<BoardGap, string>> = {
  unreachable: "does not answer",
  "not-allowed": "shows its runs only to members",
  "no-queue": "keeps no queue",
  "other-protocol": "runs a release that does not work with this one",
};

/** `now` is the chain's time. */
export function printBoard(
  out: Terminal,
  { workstations, queue }: Board,
  nodeName: (node: Address) => string,
  now: number,
): void {
  const who = ({ name, member }: { name: string | undefined; member: Address }): string =>
    name ?? shortAddress(member);
  const since = (time: number): string => formatMinutes(now - time);
  const until = (time: number | undefined): string =>
    time === undefined ? "-" : `in ${formatMinutes(time - now)}`;
  const used = workstations.flatMap(({ node, leases }) =>
    leases.map((lease) => [
      nodeName(node),
      who(lease),
      `${lease.gpus}`,
      describeLoad(lease, now) ?? "-",
      since(lease.since),
      until(lease.endsAt),
    ]),
  );
  const gpus = { title: "GPUS", right: true };
  if (used.length > 0) {
    printTable(
      out,
      [
        { title: "IN USE AT" },
        { title: "MEMBER" },
        gpus,
        { title: "LOAD", wraps: true },
        { title: "FOR", spare: 1 },
        { title: "FREE BY" },
      ],
      used,
    );
    out.line();
  }
  const shown = out.isVerbose ? queue : queue.slice(0, MAX_QUEUE_ROWS);
  if (shown.length > 0) {
    printTable(
      out,
      [
        { title: "QUEUE", right: true },
        { title: "MEMBER" },
        gpus,
        { title: "LIMIT", spare: 2 },
        { title: "WAITED", spare: 1 },
        { title: "STARTS" },
        { title: "AT", wraps: true, spare: 3 },
      ],
      shown.map((run) => [
        `${run.position}`,
        who(run),
        `${run.gpus}`,
        formatSeconds(run.duration),
        since(run.since),
        run.isStarting ? "now" : run.isSilent ? "skipped" : until(run.startsAt),
        run.nodes.length > 1 && run.nodes.length === workstations.length
          ? "any"
          : run.nodes.map(nodeName).join(", "),
      ]),
    );
    if (shown.length < queue.length)
      out.line(out.dim(`and ${queue.length - shown.length} more; --verbose lists all`));
    out.line();
  }
  for (const { node, gap } of workstations) if (gap) out.paragraph(`${nodeName(node)} ${GAPS[gap]}.`);
  if (shown.some(({ isSilent, isStarting }) => isSilent && !isStarting))
    out.paragraph("A skipped run keeps its place until its member's machine is back.");
  if (used.length + shown.length > 0)
    out.paragraph(
      "Times assume that runs use their whole time limits, plus the time to save their results. All members see this.",
    );
  else if (workstations.some(({ gap }) => !gap)) out.paragraph("No run uses a GPU, and none waits.");
}

const formatMinutes = (seconds: number): string => formatSeconds(60 * Math.max(1, Math.round(seconds / 60)));
