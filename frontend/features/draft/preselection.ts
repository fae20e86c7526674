/**
 * A task's `only` makes its nodes trusted. But a link or a loaded file can bring one, and a click on an offer writes one. None
 * says that the user trusts the node. Such a list only restricts the search, until the user has removed it.
 */

import { type Draft, taskFileOf } from "./draft.ts";
import { undefinedIfInvalid, withFields } from "./edit.ts";

/** Marks a draft whose `only` the user has not written. An invalid task file may turn out to have one. */
export const asPreselected = (draft: Draft): Draft => ({
  ...draft,
  isPreselected: undefinedIfInvalid(() => taskFileOf(draft).only !== undefined) ?? true,
});

/** Limits a draft to one node, without trusting it. Undefined lifts the limit. */
export const withPreselected = (draft: Draft, node: string | undefined): Draft => ({
  ...withFields(draft, { only: node ? [node] : undefined }),
  isPreselected: Boolean(node),
});

/** Marks a stored draft of release 0.4.0 or earlier, which does not say where its `only` came from. */
export const withPreselectionKnown = (draft: Draft): Draft =>
  draft.isPreselected === undefined ? asPreselected(draft) : draft;
