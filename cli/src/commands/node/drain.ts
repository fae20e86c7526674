import { DekuperError, parseSeconds } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { formatTime, plural } from "../../output/format.ts";
import { loadDaemon } from "./daemon.ts";
import { isRunning } from "./leases.ts";
import { loadOwnNode } from "./own-node.ts";
import { WORKSTATION_UNIT } from "./workstation.ts";

/** `dekuper node drain`: stops accepting orders. With `--by`, current runs also end at that deadline. */
export const drain: Handler<{ config: string; by?: string; controllers?: boolean }> = async (
  context,
  _,
  options,
) => {
  const { readDrain, writeDrain } = await loadDaemon();
  const node = await loadOwnNode(context, options.config);
  const { stateDir } = node.config;
  const before = options.by === undefined ? readDrain(stateDir) : undefined;
  const by = options.by === undefined ? before?.by : readDeadline(options.by);
  if (options.controllers && by === undefined)
    throw new DekuperError("USAGE", "--controllers needs a deadline.", { hint: "Add --by now, or --by 2h." });
  const endsControllers = options.controllers || before?.endsControllers;
  writeDrain(stateDir, by === undefined ? {} : { by, endsControllers });
  const active = (await node.status())?.leases.filter(isRunning);
  const spared = endsControllers ? 0 : (active?.filter(({ isController }) => isController).length ?? 0);
  const running = active && active.length - spared;
  return {
    json: {
      isDraining: true,
      by: by ?? null,
      running: running ?? null,
      ...(spared > 0 && { controllers: spared }),
    },
    print: (out) => {
      out.line("The node takes no more orders.");
      if (running === undefined) out.warn("Its daemon does not answer. The drain begins when it starts.");
      if (running === undefined && node.isWorkstation)
        out.tell(
          `If pods still use this machine, \`sudo systemctl stop ${WORKSTATION_UNIT}\` ends those of its embedded cluster, without a save.`,
        );
      if (running === 0) out.line("No runs are active.");
      else if (by === undefined)
        out.line(`${describeRunCount(running)} may continue until the end. --by sets a deadline.`);
      else
        out.paragraph(
          `At ${formatTime(by)}, ${describeRunCount(running).toLowerCase()} will save and end. Consumers get notice.`,
        );
      if (spared > 0)
        out.paragraph(
          `${plural(spared, "controller")} of managed runs will stay, without a GPU. With --by and --controllers, members' own machines have to take over.`,
        );
      out.next(node.command("status"), node.command("resume"));
    },
  };
};

/** `dekuper node resume`: accepts orders again after a drain. */
export const resume: Handler<{ config: string }> = async (context, _, options) => {
  const { readDrain, writeDrain } = await loadDaemon();
  const node = await loadOwnNode(context, options.config);
  const wasDraining = readDrain(node.config.stateDir) !== undefined;
  writeDrain(node.config.stateDir, undefined);
  await node.status(); // This makes a running daemon read the change at once.
  return {
    json: { isDraining: false, wasDraining },
    print: (out) => {
      out.line(wasDraining ? "The drain is over. The node takes orders again." : "The node was not drained.");
      out.next(node.command("status"));
    },
  };
};

const describeRunCount = (count: number | undefined): string =>
  count === undefined ? "Its runs" : plural(count, "run");

/**
 * Parses `now`, `2h` or `2026-01-31T18:00Z` into a Unix time. Rejects a bare time of day, which looks like a duration, and
 * a timestamp without a zone, whose meaning depends on the machine.
 */
function readDeadline(text: string): number {
  const now = Math.floor(Date.now() / 1000);
  const refused = (expected: string) =>
    new DekuperError("USAGE", `--by: got ${JSON.stringify(text)}, expected ${expected}.`, {
      details: { got: text },
    });
  if (text === "now") return now;
  if (
    /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:\d\d)$/.test(text) &&
    !Number.isNaN(Date.parse(text))
  ) {
    if (Date.parse(text) / 1000 < now) throw refused("a time in the future, or `now`");
    return Date.parse(text) / 1000;
  }
  try {
    if (!text.includes(":")) return now + parseSeconds(text);
  } catch {
    // Fall through to the error below, which lists all accepted formats.
  }
  throw refused("`now`, a duration such as 2h, or a time with its zone, such as 2026-01-31T18:00Z");
}
