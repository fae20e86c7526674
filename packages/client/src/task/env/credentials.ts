/** Names a task's secrets for plans, questions and warnings. It also works on stored tasks, whose values are concealed. */

import { needsLinks } from "@dekuper/protocol";
import type { Run } from "../../model/run.ts";
import { nameOfSecretIn, placeOfSecret } from "./inline-secrets.ts";

export type TaskSecrets = Pick<Run, "spec" | "secrets">;

/** This token opens only the notebook server in the run's own pod. */
const NOTEBOOK_TOKEN = "JUPYTER_TOKEN";

/** Lists the secrets that code in the task's pods can read, such as `HF_TOKEN` and `--token in the command`. */
export function secretLabelsOf({ spec, secrets = [] }: TaskSecrets): string[] {
  const command = [...spec.command, ...(spec.restartCommand ?? [])].join(" ");
  const labelOf = (variable: string): string => {
    const place = placeOfSecret(variable);
    if (place === undefined) return variable;
    if (place === "inputs") return "the key in an input's URL";
    if (place === "files") return "a token in your files";
    const name = nameOfSecretIn(place === "setup" ? (spec.setup ?? "") : command, spec.env[variable] ?? "");
    return `${name ?? "a secret"} in the ${place}`;
  };
  return [...new Set(secrets.filter((name) => name !== NOTEBOOK_TOKEN).map(labelOf))];
}

/** Lists the credentials that a provider gets, and that stay valid until the user rotates them. */
export const credentialsOf = (task: TaskSecrets): string[] => [
  ...secretLabelsOf(task),
  ...(task.spec.login ? ["your registry login"] : []),
];

/** Tells whether providers get presigned URLs for the user's buckets. */
export const hasBucketAccess = ({ spec }: TaskSecrets): boolean =>
  spec.checkpoints !== undefined || (spec.remoteInputs ?? []).some(needsLinks);
