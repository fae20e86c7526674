import { loadPickedTask, type PreparedTask } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Access } from "../supervisor/access.ts";
import { allFilesOf, type Draft, TASK_FILE, taskFileOf } from "./draft.ts";
import { LEAST_SECRET, LEFT_OUT, secretNamesOf, withSecretsApart } from "./secrets.ts";

/** Turns a draft into a task. It sends nothing of it to a provider. */
export async function loadDraft(
  access: Access,
  written: Draft,
  {
    trial,
    salt,
    signal,
  }: { trial?: number | undefined; salt?: Hex | undefined; signal?: AbortSignal | undefined },
): Promise<PreparedTask> {
  const draft = withSecretsApart(written);
  const file = taskFileOf(draft, trial);
  const env = Object.fromEntries(Object.entries(draft.secrets).filter(([, value]) => value !== ""));
  const names = secretNamesOf(file);
  const empty = file.envFile === undefined ? names.find((name) => !Object.hasOwn(env, name)) : undefined;
  if (empty !== undefined)
    throw new DekuperError("ENV_MISSING", `The secret ${empty} has no value.`, {
      hint: "Enter it under Secrets. Links and stored drafts hold none.",
    });
  const [cut] =
    Object.entries({ ...draft.texts, [TASK_FILE]: draft.yaml + draft.sweep }).find(([, text]) =>
      text.includes(LEFT_OUT),
    ) ?? [];
  if (cut !== undefined)
    throw new DekuperError("ENV_MISSING", `${cut} had a secret where it says ${LEFT_OUT}.`, {
      hint: "Add it under Secrets, and read it from that variable.",
    });

  const from = { file, files: allFilesOf(draft), env, project: taskFileOf(draft).name };
  const loaded = await loadPickedTask({ ...access, ...from, salt, signal });
  const typed = names.filter((name) => (loaded.spec.env[name]?.length ?? 0) >= LEAST_SECRET);
  return { ...loaded, secrets: [...new Set([...(loaded.secrets ?? []), ...typed])] };
}
