import { listRuns, type NamedRun } from "@dekuper/client";
import { isKnownOutcome, type Outcome } from "@dekuper/protocol";
import { formatCost, formatSeconds, formatTime, shortId } from "../output/format.ts";
import { printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";
import { keepingOf } from "../running/keeping.ts";
import { keptUntilOf } from "../running/kept-machine.ts";

/** `dekuper list` */
export const list: Handler = async (context) => {
  const session = await context.session();
  const former = (await context.formerKeys()).map(({ key }) => key);
  const keys = [
    session.key,
    ...former.filter(({ account }) => session.formerAccounts?.includes(account.address)),
  ];
  const ofKeys = await Promise.all(keys.map((key) => listRuns({ ...session, key })));
  const runs = ofKeys.flat().sort((one, other) => other.orderedAt - one.orderedAt);
  const now = Date.now() / 1000;
  return {
    json: runs,
    print: (out) => {
      const [newest] = runs;
      if (newest === undefined) {
        out.line("No runs yet.");
        return out.next("dekuper run --help");
      }
      printTable(
        out,
        [
          { title: "RUN" },
          { title: "ID" },
          { title: "STATE" },
          { title: "TIME", right: true },
          { title: "PAID", right: true },
          { title: "ORDERED", spare: 1 },
        ],
        runs.map((run) => [
          run.name,
          shortId(run.taskId),
          run.state === "running" && keptUntilOf(session, run.taskId)
            ? out.paint("cyan", "kept")
            : stateOf(out, run, keepingOf(session, run.taskId)?.outcome),
          formatSeconds((run.endedAt ?? now) - run.orderedAt),
          formatCost(run.paid, session.token),
          formatTime(run.orderedAt),
        ]),
      );
      out.next(`dekuper show ${newest.taskId.slice(0, 10)}`);
    },
  };
};

/** The state in colour. The chain does not know how the command ended; `outcome` does. */
export function stateOf(out: Terminal, { state }: Pick<NamedRun, "state">, outcome?: Outcome): string {
  if (outcome === "Stopped") return out.paint("yellow", "stopped");
  if (outcome === "TimeLimit") return out.paint("yellow", "time limit");
  if (outcome !== undefined && !isKnownOutcome(outcome)) return out.paint("yellow", outcome);
  if (outcome !== undefined && outcome !== "Success") return out.paint("red", "failed");
  if (outcome === undefined && state === "completed") return "ended";
  const words = { running: "running", stopped: "stopping", completed: "done", left: "no result" } as const;
  const colours = { running: "cyan", stopped: "yellow", completed: "green", left: "red" } as const;
  return out.paint(colours[state], words[state]);
}
