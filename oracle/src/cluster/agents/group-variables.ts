import { hostnameInGroup, type TaskGroup } from "@dekuper/protocol";
import type { EnvVariableDefinition } from "./variable.ts";

/** Returns the host names of all workers of a group, by mesh rank: `trainer`, `trainer-w1`, `rollout-0` and so on. */
export function groupHostnamesOf({ seats }: Pick<TaskGroup, "seats">): readonly string[] {
  return seats.flatMap(({ name, workers }) =>
    Array.from({ length: workers }, (_, worker) => hostnameInGroup(name, worker)),
  );
}

const roleOf = ({ seat, seats }: TaskGroup): string => seats[seat]?.role ?? "";

const groupVariable = (
  name: string,
  text: string,
  value: (group: TaskGroup) => string,
): EnvVariableDefinition => ({ name, text, value: ({ group }) => (group ? value(group) : "") });

/** The reserved variables that only a task with roles has. */
export const groupVariables: readonly EnvVariableDefinition[] = [
  groupVariable("DEKUPER_ROLE", "This replica's role.", roleOf),
  groupVariable("DEKUPER_REPLICA", "Number of this replica within its role, from 0.", (group) =>
    String(group.seats.slice(0, group.seat).filter(({ role }) => role === roleOf(group)).length),
  ),
  groupVariable(
    "DEKUPER_MEMBERS",
    "Names of all replicas of all roles, running or not, separated by commas. The lead is first.",
    ({ seats }) => seats.map(({ name }) => name).join(","),
  ),
];
