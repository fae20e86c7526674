import { type PreparedTask, secretLabelsOf } from "@dekuper/client/internal/tasks";
import { type AccessItem, describeAccess } from "@dekuper/client/internal/trust";

const GRANT_NOTES: Readonly<Record<AccessItem["grant"], string>> = {
  typed: "as you typed",
  approved: "approved",
  implied: "needs no approval",
  none: "not approved",
};

/** Returns the verbose plan's line for each thing outside the project that the task uses. */
export const accessFields = ({ access = [] }: PreparedTask): [string, string][] =>
  access.map((item) => {
    const [verb, object] = describeAccess(item);
    return [verb, `${object}; ${GRANT_NOTES[item.grant]}`];
  });

/** Returns the short plan's fields, one for each verb. It leaves out what another line names in the same words. */
export function shortAccessFields(task: PreparedTask): [string, string][] {
  const secrets = secretLabelsOf(task);
  const isNamedElsewhere = ({ kind, source, as, grant }: AccessItem): boolean =>
    kind === "checkpoints" ||
    (kind === "variable" && as === undefined && secrets.includes(source)) ||
    (kind === "run" && source === task.after && task.inheritance !== undefined) ||
    (kind === "node" && grant === "typed");
  const phrases = (task.access ?? []).filter((item) => !isNamedElsewhere(item)).map(describeAccess);
  return [...Map.groupBy(phrases, ([verb]) => verb)].map(([verb, all]) => [
    verb,
    all.map(([, object]) => object).join("\n"),
  ]);
}
