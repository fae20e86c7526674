/** Shows the members of a task with roles. */

import type { RunGroup, RunOverview } from "@dekuper/client";
import { formatProviderNames } from "@dekuper/client/internal";
import type { Token } from "@dekuper/protocol";
import { formatCost } from "../output/format.ts";
import { printTable } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import { formatRunState, runJson } from "./run-view.ts";

/** Returns the name by which the other members reach a replica, such as `rollout-0`. */
export const memberNameOf = ({ record, name }: Pick<RunOverview, "record" | "name">): string =>
  record?.trial?.replica?.name ?? name;

export function printMembers(out: Terminal, { members }: RunGroup, token: Token): void {
  printTable(
    out,
    [
      { title: "MEMBER" },
      { title: "STATE" },
      { title: "PROVIDER" },
      { title: "GPU", spare: 1 },
      { title: "COST", right: true },
    ],
    members.map(({ run, cost }) => [
      memberNameOf(run),
      run.end?.kind === "cancelled" ? "not used" : formatRunState(out, run),
      run.record?.run ? formatProviderNames(run.record.run) : "-",
      run.record?.run?.leases[0]?.gpu ?? "-",
      formatCost(cost, token),
    ]),
  );
}

export const membersJson = ({ members }: RunGroup) =>
  members.map(({ run }) => ({
    ...runJson(run),
    member: memberNameOf(run),
    role: run.record?.trial?.replica?.role,
    folder: run.record?.folder ?? null,
  }));
