import type { Proposal } from "@dekuper/client";
import { warningsOf } from "@dekuper/client";
import { describeCommand, describeSetup, type PreparedTask } from "@dekuper/client/internal/tasks";
import { type Caller, renderForCaller } from "../../output/caller-messages.ts";
import { formatFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { controllerJson } from "../../task/managed.ts";
import { balanceShortfallOf, chosenOffersOf } from "./offers.ts";
import { proposalMessages, taskFields } from "./print-plan.ts";
import { rolesJson, tellRolesPlan } from "./roles-plan.ts";
import { planTitleOf, shortPlanFields } from "./short-plan.ts";

/** Returns the command, setup and warnings that the user should see before a launch. See docs/reference/json.md for the fields. */
export function planSummaryJson(
  caller: Caller,
  task: Parameters<typeof warningsOf>[0] & Pick<PreparedTask, "access">,
  found?: Proposal,
) {
  const warnings = warningsOf(task, (found && chosenOffersOf(found)?.chosen) ?? []);
  return {
    command: describeCommand(task),
    setup: describeSetup(task) ?? null,
    access: (task.access ?? []).map(({ kind, source, as = [], grant }) => ({ kind, source, as, grant })),
    warnings: warnings.map(({ kind, message, parts }) => ({
      kind,
      message: renderForCaller(caller, parts ?? message),
    })),
    findings: (found?.findings ?? []).map(({ kind, consequence, message, parts }) => ({
      kind,
      consequence,
      message: renderForCaller(caller, parts ?? message),
    })),
    shortfall: (found && balanceShortfallOf(found)) ?? null,
    resume: found?.resume ?? null,
    ...(found && controllerJson(found)),
    ...(found?.roles && { roles: rolesJson(found.roles) }),
  };
}

/** Prints the plan on stderr, even with `--json`. It omits the provider and the price, which the launch message gives next. */
export function printPlanSummary(out: Terminal, found: Proposal): void {
  if (out.isQuiet) return;
  const { stderr } = out.streams;
  const columns = stderr.isTTY ? stderr.columns : undefined;
  if (found.roles !== undefined) {
    tellRolesPlan(out, found, columns);
    return;
  }
  out.tell(`${found.task.spec.name}: ${planTitleOf(found)}`);
  const fields = out.isVerbose ? taskFields(found) : shortPlanFields(found, [], { columns });
  for (const line of formatFields(fields, columns, (name) => out.paintNote("gray", name))) out.tell(line);
  const { warnings, notes } = proposalMessages(out, found);
  for (const warning of warnings) out.warn(warning);
  for (const note of notes) out.remark(note);
}
