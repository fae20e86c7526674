/** The ways in which a run's secrets can reach a node that the user does not trust, and the words for them. */

import type { Address } from "viem";

/** A node that could have changed a run's files. */
export interface Holder {
  readonly node: Address;
  /** True if the user chose it for that run, with `only` or as its controller. */
  readonly isNamed?: boolean | undefined;
}

/** Joins lists of holders. A node stays named only if it was named each time. */
export const mergeHolders = (...lists: readonly (readonly Holder[])[]): Holder[] =>
  [...Map.groupBy(lists.flat(), ({ node }) => node)].map(([node, all]) =>
    all.every(({ isNamed }) => isNamed) ? { node, isNamed: true } : { node },
  );

/** An untrusted node that is about to get a run's secrets, or whose files are about to be loaded beside them. */
export interface Exposure {
  readonly node: Address;
  /** The name that the node gives itself. */
  readonly provider: string;
  /** For example `HF_TOKEN` or `your registry login`. */
  readonly secrets: readonly string[];
  /** Set if the node could have changed files that the run loads. */
  readonly files?:
    | {
        /** For example `the volume data`. */
        readonly source: string;
        /** More untrusted nodes that could have changed them. */
        readonly others: readonly Address[];
      }
    | undefined;
}

export interface AnsweredExposure extends Exposure {
  /** `unasked` occurs only in stored records, and counts as no answer. */
  readonly answer: "agreed" | "refused" | "unasked";
}

const listOf = (words: readonly string[]): string => new Intl.ListFormat("en").format(words);

/** Returns the warning and the question for a prompt. */
export function describeExposure({
  node,
  provider,
  secrets,
  files,
}: Exposure): Readonly<Record<"warning" | "question", string>> {
  const who = `${provider.replace(/\p{C}/gu, "?")} (${node})`;
  const what = listOf(secrets);
  if (files === undefined)
    return {
      warning: `${who} is not a node that you trust, and can read your secrets.`,
      question: `Give it ${what}?`,
    };
  const more = files.others.length > 0 ? ` and ${files.others.length} more` : "";
  return {
    warning: `${who}${more}, which you do not trust, could have put code into ${files.source}.`,
    question: `Load these files beside ${what}?`,
  };
}
