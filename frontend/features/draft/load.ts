import type { RunOptions } from "@dekuper/client";
import { loadPickedTask } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { notebookTokenOf, type PreparedTask } from "@dekuper/client/internal/tasks";
import { mergeProviderChoices } from "@dekuper/client/internal/trust";
import { checksummed, DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { allFilesOf, type Draft, firstPathSegment, sourceOf, TASK_FILE, taskFileOf } from "./draft.ts";
import { fieldOf, interactiveKindOfDraft, lacksScript, parseEnvField, withFields } from "./edit.ts";
import { describeUncheckedData } from "./recipe.ts";
import { MIN_SECRET_LENGTH, SECRET_PLACEHOLDER, secretNamesOf, withSecretsExtracted } from "./secrets.ts";

interface LoadOptions extends Pick<RunOptions, "trust" | "signal"> {
  readonly trial?: number | undefined;
  readonly salt?: Hex | undefined;
}

/** Turns a draft into a prepared task, without sending any of it to a provider. */
export async function loadDraft(
  access: AccountSigner,
  written: Draft,
  { trial, salt, trust, signal }: LoadOptions,
): Promise<PreparedTask> {
  requireFiles(written);
  const draft = withNotebookToken(withSecretsExtracted(written), access);
  const file = taskFileOf(draft, trial);
  const env = Object.fromEntries(Object.entries(draft.secrets).filter(([, value]) => value !== ""));
  const names = secretNamesOf(file);
  const empty = file.envFile === undefined ? names.find((name) => !Object.hasOwn(env, name)) : undefined;
  if (empty !== undefined)
    throw new DekuperError("ENV_MISSING", `The secret ${empty} has no value.`, {
      details: { secret: empty },
      hint: "Enter it under Secrets. A link holds none.",
    });
  const [cut] =
    Object.entries({ ...draft.texts, [TASK_FILE]: draft.yaml + draft.sweep }).find(([, text]) =>
      text.includes(SECRET_PLACEHOLDER),
    ) ?? [];
  if (cut !== undefined)
    throw new DekuperError("ENV_MISSING", `${cut} had a secret where it says ${SECRET_PLACEHOLDER}.`, {
      hint: "Add it under Secrets, and read it from that variable.",
    });

  const among = draft.isPreselected ? file.only?.map((node) => checksummed(node, "only")) : undefined;
  const from = {
    file: among ? { ...file, only: undefined } : file,
    files: allFilesOf(draft),
    leftOut: excludedPathsOf(draft),
    env,
    project: taskFileOf(draft).name,
  };
  const loaded = await loadPickedTask({ ...access, ...from, trust, salt, signal }).catch((cause: unknown) => {
    if (!isStaleFileError(cause)) throw cause;
    throw new DekuperError("INPUT_MISSING", "A file has changed on your disk since the page has read it.", {
      hint: "Add it again under Files.",
      cause,
    });
  });
  const typed = names.filter((name) => (loaded.spec.env[name]?.length ?? 0) >= MIN_SECRET_LENGTH);
  const choice = mergeProviderChoices(loaded.choice, { among, trust });
  return {
    ...loaded,
    ...(choice && { choice }),
    secrets: [...new Set([...(loaded.secrets ?? []), ...typed])],
  };
}

export const isStaleFileError = (error: unknown): boolean =>
  error instanceof DOMException && ["NotReadableError", "NotFoundError"].includes(error.name);

/** Throws `INPUT_MISSING` if data is unchecked, an added file cannot be read, or no script has been chosen. */
function requireFiles(draft: Draft): void {
  const unchecked = describeUncheckedData(draft);
  if (unchecked !== undefined) throw new DekuperError("INPUT_MISSING", unchecked);
  const unread = draft.sources?.find(({ isUnread }) => isUnread);
  if (unread !== undefined)
    throw new DekuperError("INPUT_MISSING", `This page cannot read ${unread.name} now.`, {
      hint: unread.handle ? "Allow it under Files, or add it again." : "Add it again under Files.",
    });
  if (lacksScript(draft))
    throw new DekuperError("INPUT_MISSING", "The run has no script yet.", {
      hint: "Choose one, or write a command.",
    });
}

/** Returns the paths that are excluded from the upload, except those that the user has also added individually. */
export const excludedPathsOf = (draft: Draft): string[] =>
  (draft.sources ?? []).flatMap((source) =>
    source.leftOut.filter((path) => sourceOf(draft, firstPathSegment(path)) === source),
  );

function withNotebookToken(draft: Draft, { key }: AccountSigner): Draft {
  const env = Object.fromEntries(parseEnvField(fieldOf(draft, "env")));
  if (interactiveKindOfDraft(draft) !== "notebook" || "JUPYTER_TOKEN" in env) return draft;
  return {
    ...withFields(draft, { env: { ...env, JUPYTER_TOKEN: null } }),
    secrets: { ...draft.secrets, JUPYTER_TOKEN: notebookTokenOf(key, taskFileOf(draft).name) },
  };
}
