/**
 * Detects SkyPilot and dstack files, and translates them into Dekuper task files. A setting that Dekuper cannot honour is
 * rejected with a reason, or, if the task can run without it, reported in a note.
 */

import { isMap, isScalar, parseAllDocuments, type YAMLMap } from "yaml";
import { DekuperError } from "../../base/errors.ts";
import { msg, onCommandLine } from "../../base/message.ts";
import { parseGpu } from "../../task/gpu.ts";
import { resolveFieldPath } from "../fields.ts";
import type { TaskFile } from "../task-file.ts";
import { isJobGroupHeader } from "../yaml.ts";
import { DSTACK_ENV_EXPORTS, fromDstack } from "./dstack.ts";
import { fromNodeGroups } from "./dstack-groups.ts";
import { joinMembers, type Translated, withoutNulls } from "./members.ts";
import { fromSkyPilot, SKYPILOT_ENV_EXPORTS } from "./skypilot.ts";
import { fromJobGroup } from "./skypilot-groups.ts";
import { Translation, type YamlFields } from "./translation.ts";

/** Settings from outside a task file that affect how it is parsed. */
export interface TaskFileContext {
  /** Replaces the file's time limit. */
  readonly duration?: string | undefined;
  /**
   * The user's current directory, relative to the task file. SkyPilot paths are resolved against it. Default: the file's
   * folder.
   */
  readonly workingFolder?: string | undefined;
  /** Values for the variables in the paths and the image of a SkyPilot file, which take precedence over the file's. */
  readonly env?: Readonly<Record<string, string>> | undefined;
}

/** Dekuper fields that users may add to a SkyPilot or dstack file. */
const DEKUPER_ONLY_FIELDS = [
  "budget",
  "rate",
  "prepaid",
  "idle",
  "retries",
  "allow",
  "only",
  "never",
  "region",
  "login",
  "network",
  "notify",
  "output",
];

/**
 * Detects which other tool a file was written for. For compatibility with 0.1.0, a file with SkyPilot's field names counts
 * as a Dekuper file if it also has a time limit or Dekuper's `image`, `template` or `command`.
 */
export function detectForeignTool(root: YAMLMap): "SkyPilot" | "dstack" | undefined {
  if (root.has("type")) return "dstack";
  if (isJobGroupHeader(root)) return "SkyPilot";
  const resources = root.get("resources");
  const names = [root, ...(isMap(resources) ? [resources] : [])].flatMap(({ items }) =>
    items.map(({ key }) => String(key)),
  );
  const isOurs = names.some(
    (name) =>
      resolveFieldPath(name) === "resources.duration" || ["image", "template", "command"].includes(name),
  );
  return !isOurs && (root.has("run") || root.has("service")) ? "SkyPilot" : undefined;
}

/**
 * Translates another tool's file into Dekuper fields, with notes for the user. Throws `TASK_FILE_INVALID` for unsupported
 * features.
 */
export function translateForeignFile(
  tool: "SkyPilot" | "dstack",
  text: string,
  fileName: string,
  { duration, workingFolder, env }: TaskFileContext,
): Translated {
  const to = new Translation(tool, fileName, env);
  const [all = {}, ...documents] = parseYamlAsStrings(text, to);
  const local = (path: string) =>
    !workingFolder || /^[~/]|^\w+:\/\//.test(path) ? path : `${workingFolder}/${path}`;
  const [task, ours] = [foreignFieldsOf(all), dekuperFieldsOf(all)];
  const { fields, translated } = ((): Translated => {
    if (tool === "SkyPilot" && "execution" in task) {
      const tasks = documents.map((own) => ({ task: foreignFieldsOf(own), ours: dekuperFieldsOf(own) }));
      return joinMembers(task.name, fromJobGroup(task, tasks, to, local), ours);
    }
    if (tool === "dstack" && task.groups != null)
      return joinMembers(task.name, fromNodeGroups(task, to), ours);
    const own = tool === "dstack" ? fromDstack(task, to) : fromSkyPilot(task, to, local);
    return { fields: { ...own, ...ours }, translated: to.summary() };
  })();
  const resources = { ...(fields.resources as YamlFields), ...(duration !== undefined && { duration }) };
  if (resources.duration === undefined)
    throw new DekuperError("TASK_FILE_INVALID", `${fileName} is a file of ${tool}, and has no time limit.`, {
      details: { tool },
      hint: msg`Give one ${onCommandLine("with --duration, such as --duration 2h", "under Time limit")}. You pay only for the time that the task takes.`,
    });
  return { fields: withoutNulls({ ...fields, resources }), translated };
}

const foreignFieldsOf = (fields: YamlFields): YamlFields =>
  Object.fromEntries(Object.entries(fields).filter(([name]) => !DEKUPER_ONLY_FIELDS.includes(name)));

const dekuperFieldsOf = (fields: YamlFields): YamlFields =>
  Object.fromEntries(
    DEKUPER_ONLY_FIELDS.flatMap((name) => {
      const value = fields[name];
      return value == null ? [] : [[name, name === "retries" ? Number(value) : value === "true" || value]];
    }),
  );

/**
 * Parses the values of each YAML document as strings, so that `3.10` stays `3.10`. Booleans in `envs` become `True` or
 * `False`, as in SkyPilot.
 */
function parseYamlAsStrings(text: string, to: Translation): YamlFields[] {
  const options = { schema: "failsafe", customTags: ["null" as const], merge: true, uniqueKeys: false };
  let values: unknown[];
  try {
    values = [...parseAllDocuments(text, options)].map((document) => {
      if (document.errors[0]) throw document.errors[0];
      const envs = document.get("envs");
      for (const { value } of isMap(envs) ? envs.items : [])
        if (isScalar(value) && value.type === "PLAIN" && value.tag === undefined && value.value !== null)
          value.value = `${value.value}`
            .replace(/^([Tt]rue|TRUE|[Yy]es|YES|[Oo]n|ON)$/, "True")
            .replace(/^([Ff]alse|FALSE|[Nn]o|NO|[Oo]ff|OFF)$/, "False");
      return document.toJS({ maxAliasCount: -1 }); // `readYaml` has bounded them
    });
  } catch (error) {
    return to.refuse("YAML", `cannot read it: ${(error as Error).message.split("\n")[0]?.replace(/:$/, "")}`);
  }
  return values.filter((value) => value != null).map((value, at) => to.fieldsAt(`document ${at + 1}`, value));
}

/** If a Dekuper task's script uses `SKYPILOT_*` or `DSTACK_*` variables, prepends the lines that export them. */
export function withForeignVariables(file: TaskFile): TaskFile {
  const { command, resources } = file;
  if (typeof command !== "string" || /^\s*#!(?!.*sh\b)/.test(command)) return file;
  const isUnset = (prefix: string) =>
    new RegExp(`\\$\\{?${prefix}`).test(command) &&
    !new RegExp(`${prefix}\\w+=`).test(command) &&
    !JSON.stringify(file.env ?? "").includes(prefix);
  const lines = isUnset("SKYPILOT_")
    ? SKYPILOT_ENV_EXPORTS
    : isUnset("DSTACK_")
      ? DSTACK_ENV_EXPORTS
      : undefined;
  if (lines === undefined) return file;
  const variables = lines.replaceAll("=GPUS", `=${parseGpu(resources.gpu ?? 0).count}`);
  return { ...file, command: command.replace(/^(\s*#!.*\n)?/, (shebang) => `${shebang}${variables}\n`) };
}
