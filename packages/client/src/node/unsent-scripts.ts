import { existsSync } from "node:fs";
import { join, posix } from "node:path";
import type { SourceFolder, TaskFile } from "@dekuper/protocol";
import { commandOf } from "../command/task-command.ts";
import type { TaskWarning } from "../task/warning.ts";

/** Warns of scripts that the command names and that lie in `folder`, but are not among the inputs. */
export function unsentScripts(
  file: TaskFile,
  folder: string,
  { files, links = [] }: SourceFolder,
): TaskWarning[] {
  const words = new Set(commandOf(file)?.text.split(/\s+/));
  const sent = new Set([...files, ...links].map(({ path }) => posix.basename(path)));
  return [...words]
    .filter((word) => /^[\w.][\w./-]*\.(py|sh|ipynb)$/.test(word))
    .filter((script) => !sent.has(posix.basename(script)) && existsSync(join(folder, script)))
    .map((script) => ({
      kind: "script-not-sent",
      message: `command: your ${script} is not sent to the provider. Add it to \`inputs\`.`,
    }));
}
