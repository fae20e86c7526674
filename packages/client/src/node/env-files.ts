import { resolve } from "node:path";
import { DekuperError, isDekuperError, msg, subject, type TaskFile } from "@dekuper/protocol";
import { parseEnvFiles } from "../task/env/env-files.ts";
import type { EnvFiles } from "../task/env/task-variables.ts";
import { realFolder } from "./repository.ts";
import { readSettingsFile, whyUnreadable } from "./settings-file.ts";

/** Reads a task's `envFile` entries, relative to `folder`, and parses them with `parseEnvFiles`. `paths` are their real paths. */
export async function readEnvFiles(
  file: Pick<TaskFile, "envFile">,
  folder: string,
  shell: Readonly<Record<string, string | undefined>> = {},
): Promise<EnvFiles & { readonly paths: readonly string[] }> {
  const paths: string[] = [];
  const textOf = (name: string): Promise<string> => {
    paths.push(realFolder(resolve(folder, name)));
    return readEnvFileText(name, folder);
  };
  return { ...(await parseEnvFiles(file, textOf, shell)), paths };
}

async function readEnvFileText(name: string, folder: string): Promise<string> {
  const path = resolve(folder, name);
  return readSettingsFile(path, name).catch((cause) => {
    if (isDekuperError(cause)) throw cause;
    throw new DekuperError(
      "INPUT_MISSING",
      msg`${subject("envFile")}${name} ${whyUnreadable(cause) ?? "does not exist"} (${path}).`,
      {
        details: { field: "envFile", path },
        cause,
      },
    );
  });
}
