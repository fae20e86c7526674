import type { Phase } from "../../src/run/record.ts";
import { EVENTS } from "./events.ts";
import { LONG_FAULTS } from "./long-faults.ts";
import type { Report } from "./main.ts";
import { MANAGED_EVENTS, STOP_FAULTS } from "./managed/events.ts";
import { EFFECTS, MANAGED_EFFECTS } from "./world.ts";

const PHASES: Readonly<Record<Phase, true>> = {
  ...{ waiting: true, hiring: true, running: true, moving: true, replacing: true },
  ...{ stopping: true, delivering: true, warm: true, ended: true },
};

/** What the histories must reach, so that they prove something. */
export const GOALS = [
  ...Object.keys(EVENTS).map((event) => `event ${event}`),
  ...Object.keys(LONG_FAULTS).map((fault) => `shown: ${fault}`),
  ...Object.keys(PHASES).map((phase) => `phase ${phase}`),
  ...EFFECTS.flatMap((effect) => [`crash before ${effect}`, `crash after ${effect}`]),
  ...["first", "rerun", "replace", "move"].map((kind) => `order ${kind}`),
  ...["anyone", "none"].map((policy) => `key for a stranger, with the policy ${policy}`),
  ...["revoked", "blocked", "unverified"].map((why) => `get at a node that is ${why}`),
  ...["late", "never", "unconfirmed"].map((fate) => `mined ${fate}`),
  ...["extended", "moved", "stopped", "delivery", "second supervisor", "lost answer"],
  ...[
    "restored checkpoint",
    "resumed checkpoint",
    "extension through a move",
    "question about a higher price",
    "key after a slow chain",
    "left for no-key",
    "replacement within the default budget",
  ],
];

export const MANAGED_GOALS = [
  ...Object.keys(MANAGED_EVENTS).map((event) => `event ${event}`),
  ...STOP_FAULTS,
  // Few histories have a process that sends coin and may crash.
  ...[
    ...MANAGED_EFFECTS.filter((effect) => effect !== "sending coin"),
    "sending a transfer",
    "sending the order",
  ].flatMap((effect) => [`crash before ${effect}`, `crash after ${effect}`]),
  ...["order first", "order replace", "order move", "extended", "moved", "stopped", "delivery"],
  ...[
    "restart with a stale report",
    "adoption",
    "block confirmed by a controller",
    "dropped the stop",
    "dropped coin",
    "closed",
    "takeover",
    "order after a takeover",
    "controller outlives its lease",
  ],
];

/** Returns the goals that none of the histories has reached. */
export function missed(goals: readonly string[], reports: readonly Report[]): string[] {
  const reached = new Set(reports.flatMap((report) => report.reached));
  return goals.filter((goal) => !reached.has(goal));
}
