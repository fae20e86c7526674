/**
 * Keeps a draft's task settings in sync with its files, using the same `inferTask` as the CLI. The draft remembers what
 * was last inferred. A field that differs from that value was changed by the user, and is left alone.
 */
import { inferTask } from "@dekuper/client";
import { NOTEBOOK_TASK, pickedProject } from "@dekuper/client/internal/tasks";
import type { TaskRequest } from "@dekuper/project";
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import type { TaskWarning } from "@dekuper/protocol";
import { isDekuperError, type TaskFile } from "@dekuper/protocol";
import { allFilesOf, type Draft, isTaskFile } from "./draft.ts";
import {
  commandOf,
  fieldOf,
  formatGpuField,
  gpuOf,
  interactiveKindOfDraft,
  isFormEditable,
  isJsonEqual,
  listFieldOf,
  withFields,
} from "./edit.ts";
import { describeUncheckedData } from "./recipe.ts";
import { UNUSED_FILE, unusedFileWarningsOf } from "./unused-files.ts";

type Fields = Record<string, unknown>;

const UNCHECKED_DATA = "unchecked-data";

/**
 * Infers the command, packages, allowed hosts and resources from a draft's files, preserving the user's changes. Returns
 * the same object if nothing changes. `images` lists the names of the market's images.
 */
export async function withInferredSettings(draft: Draft, images?: readonly string[]): Promise<Draft> {
  const next = draft.recipe
    ? { ...draft, inferred: undefined }
    : await withInferredTask(withoutFileWarnings(draft), images);
  const added = await fileWarningsOf(next);
  const { fields = {}, warnings = [] } = next.inferred ?? {};
  const inferred = added.length > 0 ? { fields, warnings: [...added, ...warnings] } : next.inferred;
  return next.yaml === draft.yaml && isJsonEqual(inferred, draft.inferred) ? draft : { ...next, inferred };
}

/** Warns of added files that the task, as it stands, would not read. */
async function fileWarningsOf(draft: Draft): Promise<TaskWarning[]> {
  if (draft.recipe === undefined) return unusedFileWarningsOf(draft);
  const message = draft.recipe.data && describeUncheckedData(draft);
  return message ? [{ kind: UNCHECKED_DATA, message }] : [];
}

function withoutFileWarnings(draft: Draft): Draft {
  const { fields = {}, warnings: all = [] } = draft.inferred ?? {};
  const warnings = all.filter(({ kind }) => kind !== UNUSED_FILE);
  if (warnings.length === all.length) return draft;
  return { ...draft, inferred: Object.keys(fields).length > 0 ? { fields, warnings } : undefined };
}

async function withInferredTask(draft: Draft, images: readonly string[] | undefined): Promise<Draft> {
  const { start = "", sources = [], inferred } = draft;
  if (!isFormEditable(draft) || isTaskFile(start) || sources.some(({ isUnread }) => isUnread)) return draft;
  const before = inferred?.fields ?? {};
  const typed = commandOf(draft);
  const known = String(before.command ?? "");
  // Any arguments after the inferred command were added by the user.
  const followsScript =
    SCRIPT_EXTENSION.test(start) && (typed === known || (known !== "" && typed.startsWith(`${known} `)));
  const isImageFit = fieldOf(draft, "template") !== "batch" || followsScript;
  if ((sources.length === 0 && inferred === undefined) || (typed === "" && !followsScript) || !isImageFit)
    return draft;

  const task = await inferTask({
    files: pickedProject(allFilesOf(draft)),
    ...(followsScript ? { command: [start] } : inferenceRequestOf(draft)),
    gpu: formatGpuField(gpuOf(draft))?.toString(),
    workers: fieldOf(draft, "workers")?.toString(),
    images,
  }).catch((error: unknown) => {
    if (!isDekuperError(error)) throw error;
  });
  if (task === undefined) return draft; // a field is half typed, which the form reports

  const { file } = task;
  const followsSetup = isJsonEqual(fieldOf(draft, "setup"), before.setup);
  const fields: Fields = {
    ...before,
    ...(followsSetup && dependencyFieldsOf(file)),
    ...(followsScript && {
      name: file.name,
      template: file.template,
      command: file.command,
      "resources.duration": file.resources.duration,
    }),
  };
  const changes = fieldUpdatesOf(draft, before, fields);
  if (followsScript && fields.command !== known)
    changes.command = `${fields.command}${typed.slice(known.length)}`;
  const sized =
    SCRIPT_EXTENSION.test(start) || interactiveKindOfDraft(draft)
      ? withInferredResources(draft, file)
      : draft;
  const updated = Object.keys(changes).length > 0 ? withFields(sized, changes) : sized;
  // The form words a warning from its parts, which are not enumerable and would be lost in storage.
  const found = task.warnings.map((warning) => ({
    ...warning,
    parts: warning.parts,
    path: warning.path,
  }));
  return { ...updated, inferred: { fields, warnings: followsSetup ? found : [] } };
}

function inferenceRequestOf(draft: Draft): Pick<TaskRequest, "command" | "extra"> {
  const kind = interactiveKindOfDraft(draft);
  if (kind === "notebook")
    return { command: NOTEBOOK_TASK.command.split(" "), extra: NOTEBOOK_TASK.packages };
  return { command: [kind === "shell" ? "bash" : `${commandOf(draft)} `] };
}

/** Picks the inferred dependency fields. It omits the `.` input, which the draft manages, leaving the git-ignored inputs. */
const dependencyFieldsOf = ({ setup, network, inputs = [], resources }: TaskFile): Fields => ({
  setup,
  network,
  inputs: inputs.flatMap(({ from, to }) => (from === "." ? [] : to === undefined ? from : { from, to })),
  "resources.cuda": resources.cuda,
  "resources.capability": resources.capability,
});

/** Returns the updates for fields that the user has not changed. In lists, only inferred items are added or removed. */
function fieldUpdatesOf(draft: Draft, before: Fields, now: Fields): Fields {
  const changes: Fields = {};
  for (const path of Object.keys(now).filter((path) => !isJsonEqual(now[path], before[path]))) {
    if (path === "network" || path === "inputs") {
      const isIn = (list: unknown) => (item: unknown) =>
        [list].flat().some((other) => isJsonEqual(other, item));
      const kept = listFieldOf(draft, path).filter(
        (item) => isIn(now[path])(item) || !isIn(before[path])(item),
      );
      const added = [now[path] ?? []].flat().filter((item) => !isIn(kept)(item) && !isIn(before[path])(item));
      changes[path] = [...kept, ...added];
    } else if (isJsonEqual(fieldOf(draft, path), before[path])) changes[path] = now[path];
  }
  return changes;
}

/** Applies the inferred vCPUs, memory and disk. They are explicit without GPUs, and otherwise depend on the machine. */
function withInferredResources(draft: Draft, { resources }: TaskFile): Draft {
  const own = (["cpu", "memory", "storage"] as const).filter((name) =>
    [undefined, draft.fitted?.[name]].includes(fieldOf(draft, `resources.${name}`) as string | undefined),
  );
  if (own.every((name) => fieldOf(draft, `resources.${name}`) === resources[name])) return draft;
  return {
    ...withFields(draft, Object.fromEntries(own.map((name) => [`resources.${name}`, resources[name]]))),
    fitted: Object.fromEntries(
      own.flatMap((name) => (resources[name] === undefined ? [] : [[name, resources[name]]])),
    ),
  };
}
