/**
 * Decides which ended runs a listing can leave out, so that a command costs what is live or shown. It looks only at the
 * cached summaries of records and orders, and errs on the side of including a run: the caller makes the final choice.
 */

import type { Hex } from "viem";
import { isOver, type RunSummary } from "../chain/runs.ts";
import { runName, type SpendingKey } from "../model/keys.ts";
import { isFolded, unfoldedMembers } from "./groups/summary.ts";
import { type ConsumerOrders, sanitizeName } from "./overview.ts";
import { labelOf, type RecordHead } from "./record.ts";

/** The ended runs that a listing must include. It always includes those that are open or managed. */
export interface RunSelection {
  /** Names of runs or sweeps, or prefixes of ids. An empty text means the newest run. */
  readonly texts?: readonly string[];
  /** How many of each key's newest runs to include. */
  readonly newest?: number;
  /** Leaves out the members of sweeps and lists, except those under way and one of each group. */
  readonly foldsGroups?: boolean;
  /** Asks for other machines' jobs even at the nodes that did not answer a moment ago. */
  readonly isUrgent?: boolean;
}

/** Records and orders that only make sense together: a run with its moves, or all runs of a kept machine. */
interface Machine {
  readonly heads: readonly RecordHead[];
  readonly tasks: readonly RunSummary[];
  /** When its last run started, in Unix seconds. */
  readonly time: number;
}

/** A name means the newest run of some folder. A few are kept, since a summary's time is only close to the run's. */
const RUNS_PER_NAME = 4;
/** Nobody gives a run a name that looks like a printed id, so such a text spares the decryption of all names. */
const PRINTED_ID = /^0x[0-9a-f]{8}/i;

/**
 * Returns the records to read, and the orders to leave out. With `hasControllers`, all orders without a record stay,
 * because they may belong to managed runs.
 */
export function selectRuns(
  all: readonly RecordHead[],
  ordered: readonly ConsumerOrders[],
  { texts = [], newest = texts.includes("") ? RUNS_PER_NAME : 0, foldsGroups }: RunSelection,
  hasControllers: boolean,
): { readonly heads: RecordHead[]; readonly skipped: Set<Hex> } {
  const shown = new Set(foldsGroups ? unfoldedMembers(all) : []);
  const isLeftOut = (head: RecordHead): boolean => foldsGroups === true && isFolded(head) && !shown.has(head);
  const heads = all.filter((head) => !isLeftOut(head));
  const byConsumer = Map.groupBy(heads, ({ consumer }) => consumer);
  const chosen = new Set(heads.filter(({ parent }) => parent !== undefined));
  const skipped = new Set(all.flatMap((head) => (isLeftOut(head) && head.orders) || []));
  for (const { orders = [] } of heads) for (const order of orders) skipped.delete(order);
  for (const { key, consumer, tasks } of ordered) {
    const machines = machinesOf(
      byConsumer.get(consumer) ?? [],
      tasks.filter(({ taskId }) => !skipped.has(taskId)),
    );
    const matches = new Set(texts.flatMap((text) => (text === "" ? [] : matching(machines, key, text))));
    let newer = 0;
    for (const machine of machines) {
      const isAlways = isOpenOrManaged(machine) || (hasControllers && machine.heads.length === 0);
      if (isAlways || newer < newest || matches.has(machine))
        for (const head of machine.heads) chosen.add(head);
      else for (const { taskId } of machine.tasks) skipped.add(taskId);
      if (!isAlways && machine.tasks.length > 0 && !isDeleted(machine)) newer++;
    }
  }
  for (const { orders = [] } of chosen) for (const order of orders) skipped.delete(order);
  return { heads: heads.filter((head) => chosen.has(head)), skipped };
}

const isDeleted = ({ heads }: Machine): boolean =>
  heads.length > 0 && heads.every(({ deletion }) => deletion !== undefined);

const isOpenOrManaged = ({ heads, tasks }: Machine): boolean =>
  !tasks.every(isOver) || heads.some(({ isAtRest, parent }) => !isAtRest || parent !== undefined);

/** Groups a key's records and orders, both given newest first. Returns the newest machine first. */
function machinesOf(heads: readonly RecordHead[], tasks: readonly RunSummary[]): Machine[] {
  const firstOrders = new Map<Hex, Hex | undefined>();
  for (const { orders = [], taskId } of heads) for (const order of orders) firstOrders.set(order, taskId);
  const recorded = Map.groupBy(heads, ({ taskId, id }) => taskId ?? id);
  const mined = Map.groupBy(tasks, ({ taskId }) => firstOrders.get(taskId) ?? taskId);
  const machines = [...new Set([...mined.keys(), ...recorded.keys()])].map((id): Machine => {
    const [own, orders] = [recorded.get(id) ?? [], mined.get(id) ?? []];
    const orderedAt = own.length > 1 ? undefined : orders.at(-1)?.orderedAt;
    return { heads: own, tasks: orders, time: orderedAt ?? (own[0]?.createdAt ?? 0) / 1000 };
  });
  return machines.sort((one, other) => other.time - one.time);
}

function matching(machines: readonly Machine[], key: SpendingKey, text: string): Machine[] {
  const [digits] = /^0x[0-9a-f]+/.exec(text.toLowerCase()) ?? [];
  const byId = machines.filter(
    ({ heads, tasks }) =>
      digits !== undefined &&
      (tasks.some(({ taskId }) => taskId.startsWith(digits)) ||
        heads.some(({ id }) => id.startsWith(digits))),
  );
  if (byId.length > 0 && PRINTED_ID.test(text)) return byId;
  return [...byId, ...named(machines, key, text.slice(text.indexOf("/") + 1))];
}

/** Returns the newest machines of each folder that had a run of this name, or a trial of such a sweep. */
function named(machines: readonly Machine[], key: SpendingKey, wanted: string): Machine[] {
  const label = labelOf(wanted);
  const counts = new Map<string, number>();
  let isFound = false;
  return machines.filter(({ heads, tasks: [task] }) => {
    // An order without a record has no folder, so it never wins against a newer run of its name.
    if (heads.length === 0 && task !== undefined && !isFound) {
      const name = runName(key, task.order);
      isFound = name === label || sanitizeName(name) === label;
      return isFound;
    }
    const fresh = heads.filter(({ name, trial, deletion, origin: { project, root, startedIn } }) => {
      // Every attempt counts towards a group's cost.
      if (trial?.sweep === wanted) return true;
      if (deletion !== undefined) return name === wanted || deletion.group === wanted;
      if (name !== label && name !== wanted) return false;
      isFound ||= name === wanted && task !== undefined && heads.length === 1;
      const group = [name, project, root, startedIn, task === undefined].join("\0");
      const count = counts.get(group) ?? 0;
      // A kept machine's earlier runs can be much older than its place in the list.
      if (heads.every((head) => head.name === name)) counts.set(group, count + 1);
      return count < RUNS_PER_NAME;
    });
    return fresh.length > 0;
  });
}
