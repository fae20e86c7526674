import { blobFile } from "@dekuper/client";
import type { SourceFolder } from "@dekuper/protocol";
import type { TaskForm } from "./form.ts";

/** What the task finds under /input: the chosen files, and for pytorch the program itself. */
export function inputsOf(form: TaskForm, files: readonly File[]): SourceFolder {
  const program = form.template === "pytorch" ? [blobFile("train.py", new Blob([form.script]))] : [];
  return { files: [...program, ...files.map((file) => blobFile(file.name, file))] };
}
