/** The SDK words its advice for the command line. A run's page offers a button in place of each command. */
import type { RunOverview } from "@dekuper/client";
import { remedyMessageOf } from "@dekuper/client/internal/runs";
import { hintForApp } from "../../ui/describe-error.ts";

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

export function actionFor({ type, code }: Pick<Condition, "type" | "code">): Action | undefined {
  if (type === "trust") return "move";
  const action = ACTIONS_BY_CAUSE[code] ?? ACTIONS_BY_DUTY[type];
  // Files that are too large for a page are so at any provider. The advice is to stop, and resume as a managed run.
  return action === "move" && code === "WRONG_STATE" ? "stop" : action;
}

/** Returns the advice that stands beside the button. */
export function adviceFor(condition: Pick<Condition, "type" | "code" | "remedy" | "remedyParts">): string {
  if (actionFor(condition) === "trust") return "";
  return hintForApp(remedyMessageOf(condition));
}
