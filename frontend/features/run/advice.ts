/** The SDK words its advice for the command line. A run's page offers a button in place of each command. */
import type { RunOverview } from "@dekuper/client";
import { withoutFlags } from "../../ui/describe-error.ts";

type Condition = RunOverview["conditions"][number];
type Action = "trust" | "gas" | "money" | "move" | "stop" | "files";

const ACTIONS_BY_CAUSE: Partial<Record<Condition["code"], Action>> = {
  NODE_UNTRUSTED: "trust",
  ENDORSEMENTS_UNREADABLE: "trust",
  INSUFFICIENT_GAS: "gas",
  INSUFFICIENT_FUNDS: "money",
};
const ACTIONS_BY_DUTY: Partial<Record<Condition["type"], Action>> = {
  "checkpoint-copy": "move",
  "output-copy": "move",
  "key-delivery": "stop",
  "provider-status": "stop",
  "output-backup": "files",
  delivery: "files",
};

export const actionFor = ({ type, code }: Pick<Condition, "type" | "code">): Action | undefined =>
  type === "trust" ? "move" : (ACTIONS_BY_CAUSE[code] ?? ACTIONS_BY_DUTY[type]);

/** Removes the sentences that name a command or a flag. */
export const withoutCommands = (advice: string): string =>
  withoutFlags(advice)
    .split(/(?<=\.) /)
    .filter((sentence) => !sentence.includes("`dekuper "))
    .join(" ");
