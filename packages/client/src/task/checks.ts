import { parentsOf } from "@dekuper/project/files";
import {
  DekuperError,
  invalidFieldError,
  msg,
  pathProblem,
  type SourceFolder,
  subject,
  type TaskSpec,
  taskSpecSchema,
} from "@dekuper/protocol";

/** Maps fields of the spec to their names in the task file, for error messages. */
const TASK_FILE_FIELD_NAMES: Readonly<Record<string, string>> = {
  mounts: "volumes",
  "resources.shmMiB": "resources.shm",
  "resources.memoryMiB": "resources.memory",
  "resources.storageMiB": "resources.storage",
};

/** Checks a spec against its schema. Every node would refuse a spec that fails here. */
export function validateSpec(unchecked: unknown): TaskSpec {
  const parsed = taskSpecSchema.safeParse(unchecked);
  if (parsed.success) return requireEncodableStrings(parsed.data);
  const issue = parsed.error.issues[0];
  const field = issue?.path.join(".").replace(/^command\.\d+$/, "command") ?? "(whole file)";
  if (issue?.code === "too_big" && issue.origin === "string")
    throw invalidFieldError(
      field,
      "too long a text",
      `at most ${issue.maximum} characters; move it into a file in inputs`,
    );
  const expected = issue?.message.replace(/^expected /, "") ?? "another";
  throw invalidFieldError(TASK_FILE_FIELD_NAMES[field] ?? field, "a value that nodes refuse", expected);
}

/** Rejects zero bytes and lone surrogates, because programs receive arguments and variables as null-terminated UTF-8. */
function requireEncodableStrings(spec: TaskSpec): TaskSpec {
  const texts = [
    ["command", spec.command.join(" ")],
    ["setup", spec.setup ?? ""],
    ...Object.entries(spec.env).map(([name, value]) => [`env.${name}`, value]),
  ];
  const [field] = texts.find(([, text = ""]) => text.includes("\0") || /\p{Surrogate}/u.test(text)) ?? [];
  if (field === undefined) return spec;
  throw invalidFieldError(
    field,
    "a character that programs cannot receive",
    "single quotes around a text with backslashes",
  );
}

/** Checks that the paths in `places` overlap neither each other nor the local files. */
export function requireNoOverlap(places: readonly string[], files: SourceFolder["files"]): void {
  const isWithin = (path: string, folder: string) => path === folder || path.startsWith(`${folder}/`);
  for (const [number, place] of places.entries()) {
    const overlaps = (path: string) => isWithin(path, place) || isWithin(place, path);
    const other =
      places.find((path, at) => at !== number && overlaps(path)) ??
      files.find(({ path }) => overlaps(path))?.path;
    if (other !== undefined)
      throw invalidFieldError(
        "inputs",
        `${place} and ${other}`,
        "places apart; `{ from: ..., to: NAME }` gives another one",
      );
  }
}

export function requireDistinctPaths({ files, links = [], folders = [] }: SourceFolder): void {
  const entries = [...files, ...links, ...folders];
  const paths = new Set<string>();
  for (const { path } of entries) {
    const problem = pathProblem(path);
    if (problem !== undefined)
      throw new DekuperError("PATH_INVALID", msg`${subject("inputs")}${JSON.stringify(path)}: ${problem}.`);
    if (paths.has(path)) throw invalidFieldError("inputs", `${path} twice`, "each path under /input once");
    paths.add(path);
  }
  for (const { path } of folders) paths.delete(path);
  let checkedFolder = "";
  for (const { path } of entries) {
    const folder = path.slice(0, path.lastIndexOf("/") + 1);
    const parent = folder === checkedFolder ? undefined : parentsOf(path).find((part) => paths.has(part));
    if (parent !== undefined)
      throw invalidFieldError("inputs", `${parent} as a file and as a folder`, "one of them");
    checkedFolder = folder;
  }
}
