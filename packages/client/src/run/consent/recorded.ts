/** Reads and updates what a run's record says about the nodes that had its files and secrets. */

import type { Address, Hex } from "viem";
import { type AnsweredExposure, type Holder, mergeHolders } from "../../model/exposure.ts";
import { credentialsOf, hasBucketAccess, type TaskSecrets } from "../../task/env/credentials.ts";
import type { RunRecord, StoredTask } from "../record.ts";

/** Lists what a provider of this task could misuse. */
export const exposedBy = (task: TaskSecrets & Pick<StoredTask, "inheritance" | "choice">): string[] => [
  ...credentialsOf(task),
  ...(hasBucketAccess(task) ? ["presigned URLs for your bucket"] : []),
  ...(task.inheritance && (task.inheritance.guardsSecrets || task.choice?.trust)
    ? [`the encryption key of ${task.inheritance.label}`]
    : []),
];

/** Tells whether the user stands behind the `only` that names a node. */
export const isVouchedFor = (choice: StoredTask["choice"], node: Address): boolean | undefined =>
  choice?.only?.includes(node) && choice.onlySource !== "unapproved";

export const holderIn = ({ task, run }: RunRecord, node: Address): Holder => ({
  node,
  isNamed: isVouchedFor((task ?? run)?.choice, node),
});

/** Returns a run's own providers and its controller. With `upTo`, it leaves out those that came after that order. */
export function ownHoldersOf(record: RunRecord, upTo?: Hex): Holder[] {
  const { leases = [], former = [] } = record.run ?? {};
  const all = [...former, ...leases];
  // The providers of a distributed run exchange data, so a later one can reach an earlier one's files.
  const last = leases.length === 1 ? all.findIndex(({ taskId }) => taskId === upTo) : -1;
  const controller = record.controller?.lease?.node;
  return mergeHolders(
    (last < 0 ? all : all.slice(0, last + 1)).map(({ node }) => holderIn(record, node)),
    controller === undefined ? [] : [{ node: controller, isNamed: true }],
  );
}

/** Returns the latest answer to whether a node may get the secrets. */
export const answerAbout = (
  answers: readonly AnsweredExposure[] | undefined,
  node: Address,
): AnsweredExposure | undefined =>
  answers?.findLast((one) => one.node === node && one.files === undefined && one.answer !== "unasked");

/** Adds an answer. Returns the same list if it says nothing new. */
export const withAnswer = (
  answers: readonly AnsweredExposure[],
  next: AnsweredExposure,
): readonly AnsweredExposure[] =>
  !next.files && answerAbout(answers, next.node)?.answer === next.answer ? answers : [...answers, next];
