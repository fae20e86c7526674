/** Keeps the files of earlier runs away from the providers that those runs were kept from. */

import { DekuperError } from "@dekuper/protocol";
import { namedNodesOf } from "../../lease/order/chosen-nodes.ts";
import { inheritedIdsOf } from "../../model/inheritance.ts";
import { mergeProviderChoices, type ProviderChoice } from "../../model/provider-choice.ts";
import type { Account } from "../account.ts";
import { runInputIdsOf } from "../consent/provenance.ts";
import { loadSelectedRecords } from "../record-heads.ts";
import type { RunOptions, Submission } from "../submission.ts";

/** Returns what all of these lists have, or undefined if there is no list. Throws `USAGE` if that is nothing. */
function commonTo<Item>(lists: readonly (readonly Item[] | undefined)[], field: string): Item[] | undefined {
  const [first, ...others] = lists.filter((list) => list !== undefined);
  const common = first?.filter((item) => others.every((list) => list.includes(item)));
  if (common?.length !== 0) return common;
  throw new DekuperError(
    "USAGE",
    `The task and the runs whose files it gets are limited by \`${field}\`, and have no value in common.`,
    { hint: `Choose where those files may go with --${field}.` },
  );
}

/**
 * Returns the choice of a task that gets the files of runs with the `earlier` choices. Its own `region`, and an `only` that the
 * user stands behind, replace theirs, and a typed `only` also lifts their `never`.
 * An inherited `only` makes no node trusted, because the task brings new code and secrets.
 */
export function inheritedProviderChoice(
  earlier: readonly ProviderChoice[],
  own: ProviderChoice = {},
): ProviderChoice | undefined {
  const isChosen = own.among !== undefined || (own.only !== undefined && own.onlySource !== "unapproved");
  const lists = isChosen
    ? []
    : earlier.flatMap((choice) => ((choice.only ?? choice.among) ? [namedNodesOf(choice)] : []));
  const typed = own.onlySource === "option" ? own.only : undefined;
  return mergeProviderChoices(own, {
    among: lists.length > 0 ? commonTo([...lists, own.only], "only") : undefined,
    never: earlier.flatMap(({ never = [], controllers }) =>
      never.filter((node) => !controllers?.includes(node) && !typed?.includes(node)),
    ),
    region:
      own.region ??
      commonTo(
        earlier.map(({ region }) => region),
        "region",
      ),
  });
}

/** Returns a submission whose task is restricted like the runs of its `after`, its `run://` inputs and `derivedFrom`. */
export function withInheritedRestrictions(
  account: Account,
  submission: Submission,
  { resume, derivedFrom }: Pick<RunOptions, "resume" | "derivedFrom">,
): Submission {
  return {
    ...submission,
    load: async (access, salt) => {
      const task = await submission.load(access, salt);
      const ids = [
        ...inheritedIdsOf(task.spec),
        ...runInputIdsOf(task),
        ...(derivedFrom ? [derivedFrom] : []),
      ];
      if (ids.length === 0) return task;
      const records = await loadSelectedRecords(account.host.store, false, (heads) =>
        heads.filter(({ id, orders }) => ids.some((one) => one === id || orders?.includes(one))),
      );
      const choices = records.flatMap((record) => (record.task ?? record.run)?.choice ?? []);
      // The resumed run has inherited the rest already, or the user has replaced it there.
      const earlier = resume ? choices.map(({ never, controllers }) => ({ never, controllers })) : choices;
      return { ...task, choice: inheritedProviderChoice(earlier, task.choice) };
    },
  };
}
