/** Decides whether a task can run as a managed run. */
import { DekuperError, inTaskFile, type Message, msg, onCommandLine, setting } from "@dekuper/protocol";
import type { Address } from "viem";
import { needsHubLinks, SEND_TOKEN_HINT } from "../../task/sources/hub-token.ts";
import type { PreparedTask } from "../../task/task.ts";

interface Obstacle {
  readonly field: string;
  readonly message: Message;
  readonly hint: Message;
}

const obstacle = (field: string, why: Message, hint: Message): Obstacle => ({
  field,
  message: msg`A managed run ${why}.`,
  hint,
});

const NO_BUDGET = obstacle(
  "budget",
  msg`needs a ${setting("budget")}`,
  msg`Give --budget, or write it ${inTaskFile("into the task file")}. The controller gets only that.`,
);

const NO_TRUSTED_NODE = obstacle(
  "controller",
  "needs a provider that you trust: the controller's provider could take the budget, and read the data",
  [
    onCommandLine(
      "Give --controller with its name or address. `dekuper plan --verbose` shows both. An endorsement is not enough.",
      "An endorsement is not enough.",
    ),
  ],
);

const NO_WORKSTATION = obstacle(
  "controller",
  "needs a workstation for its controller, and the lab has none that you trust",
  "Ask the lab's founder whether one has joined.",
);

const STAY_ON_HINT = msg`Otherwise, launch it without ${onCommandLine("--managed", "a controller")}, and leave this machine on.`;

/** Returns the first setting that needs the user's machine during the run. Admission itself refuses `after`. */
export const unmanageableSettingOf = (task: PreparedTask): string | undefined =>
  task.after === undefined ? obstaclesIn(task)[0]?.field : "after";

/**
 * Throws one `USAGE` error with everything that prevents a managed run: a missing budget, no `trusted` node, and each setting
 * that needs the user's machine during the run. In a lab, the budget has a default.
 */
export function requireManageable(task: PreparedTask, trusted: readonly Address[], isInLab = false): void {
  const ofTask = obstaclesIn(task);
  const problems = [
    ...(task.budget === undefined && !isInLab ? [NO_BUDGET] : []),
    ...(trusted.length === 0 ? [isInLab ? NO_WORKSTATION : NO_TRUSTED_NODE] : []),
    ...ofTask,
  ];
  const [first] = problems;
  if (first === undefined) return;
  const joined = (lines: readonly Message[]): Message => lines.reduce((text, line) => msg`${text}\n${line}`);
  throw new DekuperError("USAGE", joined(problems.map(({ message }) => message)), {
    details: { field: first.field },
    hint: joined([...problems.map(({ hint }) => hint), ...(ofTask.length > 0 ? [STAY_ON_HINT] : [])]),
  });
}

function obstaclesIn({ spec, copyTo, sources = [] }: PreparedTask): Obstacle[] {
  const source = sources[0]?.from;
  const problems: Obstacle[] = [];
  const refuse = (...parts: Parameters<typeof obstacle>) => problems.push(obstacle(...parts));
  const own = "The controller gets none of your logins and keys.";
  if (spec.keep !== undefined)
    refuse(
      "keep",
      "cannot `keep` its machine",
      msg`It has a key of its own, so no next run could use that.${onCommandLine(" Give --keep 0.")}`,
    );
  if (spec.volumes !== undefined)
    refuse(
      "volumes",
      "cannot have `volumes`",
      msg`Only your own key opens them. Upload the files as ${setting("inputs")}.`,
    );
  if (copyTo !== undefined)
    refuse("output.to", "cannot have `output.to`", `${own} Copy the result after \`dekuper fetch\`.`);
  if (source !== undefined)
    refuse(
      "inputs",
      `cannot read ${source.replace(/[?@].*/s, "")}`,
      `${own} Download the files, and name their folder.`,
    );
  if (needsHubLinks(spec))
    refuse(
      "inputs",
      "cannot read private hf:// inputs while your token stays here",
      msg`${SEND_TOKEN_HINT} The controller gets it too.`,
    );
  return problems;
}
