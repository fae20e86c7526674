import { DekuperError } from "@dekuper/protocol";
import { deletedRunError } from "./deletion/tombstone.ts";
import { hasName } from "./namesakes.ts";
import type { InternalOverview, RunOverview } from "./overview.ts";
import { answersToNameIn, type NameScope, otherProjectError, preferProject } from "./projects.ts";

/**
 * Finds a run by its name, or by a prefix of its id or of one of its order ids.
 *
 * A derived name means only the runs of the project `here`, and so does an empty text, which means the newest. If several runs
 * share the name, the account's own come before those of its allowances, this project's before others, active ones before
 * ended ones, and newer ones before older ones. `among` makes the final choice. `ALLOWANCE/NAME` matches only that
 * allowance's runs.
 * @throws `NOT_FOUND`, or `USAGE` if several runs match.
 */
export function findRunByNameOrId(
  runs: readonly InternalOverview[],
  text: string,
  among: (called: readonly RunOverview[]) => RunOverview | undefined = pickUnambiguousRun,
  here?: NameScope,
  isCalled: (run: InternalOverview, name: string) => boolean = hasName,
): RunOverview {
  const known = runs.filter(({ isListed, isActive, record }) => (isListed || isActive) && !record?.deletion);
  const [, allowance, name = ""] = /^([^/]+)\/(.*)$/.exec(text) ?? [];
  const called = known.filter(
    (run) =>
      run.name === text ||
      isCalled(run, text) ||
      (allowance !== undefined && run.allowance === allowance && isCalled(run, name)),
  );
  const isInScope = ({ record }: InternalOverview): boolean => answersToNameIn(record, here);
  const isOwn = (run: InternalOverview) => run.allowance === undefined;
  const byName =
    text === ""
      ? filterIfAnyMatch(
          known.filter((run) => run.isListed && isInScope(run)),
          isOwn,
        )[0]
      : among(
          filterIfAnyMatch(
            preferProject(filterIfAnyMatch(called.filter(isInScope), isOwn), here),
            ({ isActive }) => isActive,
          ),
        );
  if (byName !== undefined) return byName;
  const [, digits = "-", round] = /^(0x[0-9a-f]+)…?(-\d+)?$/.exec(text.toLowerCase()) ?? [];
  const matching = runs.filter(({ id, taskId, tasks, record, isSuperseded }) => {
    if (round !== undefined) return taskId.startsWith(digits) && (id.slice(66) || "-1") === round;
    // On a kept machine, an order id refers to the newest run.
    const { job, taskId: shared } = (record?.run ?? record?.foreign)?.rerun ?? {};
    const own = tasks.filter((task) => job === undefined || task.taskId !== shared);
    if ([{ taskId }, ...own].some((task) => task.taskId.startsWith(digits))) return !isSuperseded;
    return record?.id.startsWith(digits);
  });
  const [only, other] = matching;
  const { record: tombstone } =
    (other === undefined && only) || (!only && deletedRunsCalled(runs, text, here)[0]) || {};
  if (tombstone?.deletion) throw deletedRunError(tombstone.name, tombstone.deletion);
  if (only !== undefined && other === undefined) return only;
  if (only === undefined && called[0] !== undefined) throw otherProjectError(text, called[0]);
  const hint = "`dekuper list` shows your runs.";
  if (text === "" && known.some(({ isListed }) => isListed))
    throw new DekuperError("NOT_FOUND", "This project has no runs.", {
      hint: `Give the id of another project's run. ${hint}`,
    });
  if (only !== undefined)
    throw new DekuperError("USAGE", `${matching.length} runs begin with ${text}.`, {
      hint: `Give more digits. ${hint}`,
    });
  const elsewhere = text.startsWith("0x")
    ? " One of the app or of another machine needs the key that has launched it."
    : "";
  const members = known.flatMap(({ name, record }) => {
    const { sweep, replica } = record?.trial ?? {};
    return replica && [replica.name, replica.role, `${sweep}-${replica.role}`].includes(text) ? name : [];
  });
  const meant =
    members.length > 0 ? `Did you mean ${[...new Set(members)].sort().slice(0, 4).join(" or ")}? ` : "";
  throw new DekuperError(
    "NOT_FOUND",
    text === "" ? "You have no runs yet." : `You have no run called ${text}.`,
    {
      details: { run: text },
      hint: text === "" ? "`dekuper run --help` says how to start one." : meant + hint + elsewhere,
    },
  );
}

/** Returns the deleted runs that a name has meant in the project `here`. */
export const deletedRunsCalled = (
  runs: readonly InternalOverview[],
  text: string,
  here: NameScope | undefined,
): InternalOverview[] =>
  runs.filter(({ record, allowance }) => {
    if (record?.deletion === undefined) return false;
    const { name, deletion } = record;
    const { group, origin = {} } = deletion;
    const isCalled = [name, group].some((own) => own && (text === own || text === `${allowance}/${own}`));
    return isCalled && answersToNameIn({ name: group ?? name, origin }, here);
  });

function filterIfAnyMatch(
  runs: readonly InternalOverview[],
  isBetter: (run: InternalOverview) => boolean,
): readonly InternalOverview[] {
  return runs.some(isBetter) ? runs.filter(isBetter) : runs;
}

function pickUnambiguousRun([first, second]: readonly InternalOverview[]): InternalOverview | undefined {
  if (!second?.isActive) return first;
  throw new DekuperError("USAGE", `Several runs called ${second.name} are running.`, { hint: "Give an id." });
}
