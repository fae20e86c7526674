/** Shows the members of a task with roles. */

import type { RunGroup, RunOverview } from "@dekuper/client";
import { gpusOfRun } from "@dekuper/client/internal/offers";
import { formatProviderNames } from "@dekuper/client/internal/runs";
import type { Token } from "@dekuper/protocol";
import { formatMoney } from "../output/format.ts";
import { printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import { shortRunId, withAllowancePrefix } from "./find-run.ts";
import { formatRunState, runJson } from "./run-view.ts";

const MAX_NAMED_TRIALS = 3;

/** Returns the name by which the other members reach a replica, such as `rollout-0`. */
export const memberNameOf = ({ local, name }: Pick<RunOverview, "local" | "name">): string =>
  local?.trial?.replica?.name ?? name;

/** Returns the argument for a hint: the name of a member's whole group, or any other run's id. */
export const groupNameOrId = (run: RunOverview): string =>
  run.local?.trial ? withAllowancePrefix(run, run.local.trial.sweep) : shortRunId(run);

/** Returns the arguments that name these runs. Many trials of one sweep get its name instead of their ids. */
export const argumentsFor = (runs: readonly RunOverview[]): string[] =>
  [...Map.groupBy(runs, (run) => (run.sweep ? withAllowancePrefix(run, run.sweep) : run.id))].flatMap(
    ([name, own]) => (own.length > MAX_NAMED_TRIALS ? name : own.map(shortRunId)),
  );

export function printMembers(out: Terminal, group: RunGroup, token: Token): void {
  printTable(
    out,
    [
      { title: "MEMBER" },
      { title: "STATE" },
      { title: "PROVIDER" },
      { title: "GPU", spare: 1 },
      { title: "COST", right: true },
    ],
    group.members.map(({ run, cost }) => [
      memberNameOf(run),
      run.end?.kind === "cancelled" ? "not used" : formatRunState(out, run),
      run.local?.launched ? formatProviderNames(run.local.launched) : "-",
      gpusOfRun(run.local?.launched?.leases ?? []) ?? "-",
      formatMoney(cost, token),
    ]),
  );
  for (const run of failedReplicasOf(group)) out.paragraph(`${memberNameOf(run)}: ${run.end?.words}`);
}

const failedReplicasOf = ({ members }: RunGroup): RunOverview[] =>
  members.slice(1).flatMap(({ run }) => (run.end?.isFailure && run.end.kind !== "member-ended" ? run : []));

/** Suggests the log of the first replica that has failed. */
export const failureStepsOf = (group: RunGroup): string[] =>
  failedReplicasOf(group)
    .filter(({ leases }) => leases.length > 0)
    .slice(0, 1)
    .map(({ name }) => `dekuper logs ${name}`);

export const membersJson = ({ members }: RunGroup) =>
  members.map(({ run }) => ({
    ...runJson(run),
    member: memberNameOf(run),
    role: run.local?.trial?.replica?.role,
    folder: run.local?.folder ?? null,
  }));
