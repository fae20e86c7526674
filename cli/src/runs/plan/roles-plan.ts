/** Lays out the plan of a task with roles: a short plan for each role, and one cost for all. */

import type { Proposal } from "@dekuper/client";
import { describeCommand } from "@dekuper/client/internal/tasks";
import { formatCost, plural } from "../../output/format.ts";
import { formatFields, printFields } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { controllerFields } from "../../task/managed.ts";
import { marginField, offersJson } from "./offers.ts";
import {
  balanceWarning,
  printDeclined,
  proposalMessages,
  providerAndCostFields,
  taskFields,
  unlistedFindingsOf,
} from "./print-plan.ts";
import { type PlanField, planTitleOf, shortPlanFields } from "./short-plan.ts";

type Role = NonNullable<Proposal["roles"]>[number];

function titleOf({ fewest, most, first }: Role): string {
  if (fewest === 1 && most === 1) return planTitleOf(first);
  const count = fewest === most ? plural(most, "replica") : `${fewest} to ${plural(most, "replica")}`;
  return `${count}, each ${planTitleOf(first)}`;
}

function fieldsOf(out: Terminal, { first, most }: Role, columns: number | undefined): readonly PlanField[] {
  const { offers, token } = first;
  const rate = offers[0] && `${formatCost(offers[0].ratePerHour, token)} an hour${most > 1 ? " each" : ""}`;
  const terms = providerAndCostFields(out, first)
    .filter(([label]) => label !== "margin")
    .map(([label, text]): PlanField => (label === "cost" ? ["price", rate] : [label, text]));
  return out.isVerbose ? [...taskFields(first), ...terms] : shortPlanFields(first, terms, { columns });
}

function totalFields(out: Terminal, found: Proposal): PlanField[] {
  const { price, token } = found;
  if (price === undefined) return [];
  const [most, rate] = [price.atMost, price.ratePerHour].map((amount) => formatCost(amount, token));
  return [
    ["cost", `${out.bold(most ?? "")} at most, and up to ${rate} an hour`],
    marginField(found),
    ...controllerFields(found),
  ];
}

/** A message that concerns only some roles names them. */
function messagesOf(out: Terminal, found: Proposal): ReturnType<typeof proposalMessages> {
  const { roles = [], task, controller } = found;
  const own = roles.map(({ name, first }) => ({ name, ...proposalMessages(out, first) }));
  const merged = (kind: "warnings" | "notes"): string[] =>
    [...new Set(own.flatMap((role) => role[kind]))].map((text) => {
      const names = own.flatMap((role) => (role[kind].includes(text) ? role.name : []));
      return names.length === roles.length ? text : `${names.join(", ")}: ${text}`;
    });
  const ofBudget = (task.warnings ?? []).flatMap(({ kind, message }) => (kind === "budget" ? message : []));
  const findings = unlistedFindingsOf(found).map(({ message }) => message);
  const ofGroup = [...findings, ...ofBudget, balanceWarning(found) ?? [], controller?.warnings ?? []].flat();
  return { warnings: [...merged("warnings"), ...ofGroup], notes: merged("notes") };
}

export function printRolesPlan(out: Terminal, found: Proposal): void {
  for (const role of found.roles ?? []) {
    out.paragraph(`${out.bold(role.name)}: ${titleOf(role)}`);
    printFields(out, fieldsOf(out, role, out.columns));
    if (out.isVerbose || role.offers.length === 0) printDeclined(out, role.first);
    out.line();
  }
  printFields(out, totalFields(out, found));
  const { warnings, notes } = messagesOf(out, found);
  if (warnings.length + notes.length > 0) out.line();
  for (const warning of warnings) out.warningParagraph(warning);
  for (const note of notes) out.noteParagraph(note);
}

/** Prints the plan on stderr. It omits the cost, which the launch message gives next. */
export function tellRolesPlan(out: Terminal, found: Proposal, columns: number | undefined): void {
  const gray = (name: string): string => out.paintNote("gray", name);
  for (const role of found.roles ?? []) {
    out.tell(`${role.name}: ${titleOf(role)}`);
    for (const line of formatFields(fieldsOf(out, role, columns), columns, gray)) out.tell(line);
  }
  const { warnings, notes } = messagesOf(out, found);
  for (const warning of warnings) out.warn(warning);
  for (const note of notes) out.remark(note);
}

/** Completes "Launch ...?". */
export function describeGroupLaunch({ roles = [], price, controller, isWaiting, token }: Proposal): string {
  const most = formatCost(controller?.total ?? price?.atMost ?? 0n, token);
  const how = controller ? ` with a controller at ${controller.provider}` : "";
  return `${plural(roles.length, "role")}${how}${isWaiting ? " when there is room" : ""}, for ${most} at most`;
}

export const rolesJson = (roles: readonly Role[]) =>
  roles.map(({ name, fewest, most, price, first }) => ({
    name,
    fewest,
    most,
    command: describeCommand(first.task),
    offers: offersJson(first).offers,
    price: price ?? null,
  }));
