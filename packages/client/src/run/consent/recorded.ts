/** Reads and updates what a run's record says about the nodes that had its files and secrets. */

import { type Address, type Hex, isAddress } from "viem";
import { type AnsweredExposure, describeExposure, type Holder, mergeHolders } from "../../model/exposure.ts";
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
): AnsweredExposure | undefined => answers?.findLast((one) => one.node === node && one.files === undefined);

/** Adds an answer. Returns the same list if it says nothing new. */
export const withAnswer = (
  answers: readonly AnsweredExposure[],
  next: AnsweredExposure,
): readonly AnsweredExposure[] =>
  !next.files && answerAbout(answers, next.node)?.answer === next.answer ? answers : [...answers, next];

/** Returns a warning for each exposure about which nobody was asked. */
export function exposureWarningsOf(record: RunRecord | undefined): string[] {
  if (record?.exposures === undefined || (record.run === undefined && record.isClosed)) return [];
  const nodes = ownHoldersOf(record).map(({ node }) => node);
  // A node that failed before the order never got the task's key, but may have got presigned URLs.
  const isEarly = record.run === undefined || hasBucketAccess(record.run);
  return record.exposures
    .filter(({ answer, node, files }) => answer === "unasked" && (files || isEarly || nodes.includes(node)))
    .map((exposure) => describeExposure(exposure).unasked);
}

/** Adds the warnings in a controller's report. A report can neither remove one nor claim that the user has agreed. */
export function withReportedExposures(record: RunRecord, { exposures = [] }: RunRecord): RunRecord {
  const task = record.task ?? record.run;
  const news = exposures.filter(
    (one) =>
      one?.answer === "unasked" &&
      !one.files &&
      isAddress(`${one.node}`) &&
      !answerAbout(record.exposures, one.node),
  );
  if (task === undefined || news.length === 0) return record;
  const secrets = exposedBy(task);
  const added = news.map(({ node, provider, answer }) => ({
    node,
    provider: `${provider}`,
    secrets,
    answer,
  }));
  return { ...record, exposures: [...(record.exposures ?? []), ...added] };
}
