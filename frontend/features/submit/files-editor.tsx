import { useMutation } from "@tanstack/react-query";
import dynamic from "next/dynamic";
import { type DragEvent, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { entryPointsOf, withEntryPoint, withoutFile, withPickedFiles } from "../draft/add-files.ts";
import { type DraftUpdate, sourceOf, TASK_FILE } from "../draft/draft.ts";
import { readDroppedItems } from "../draft/dropped.ts";
import { interactiveKindOfDraft, lacksScript } from "../draft/edit.ts";
import type { PickedItem } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import { AddedFiles } from "./added-files.tsx";
import styles from "./files-editor.module.css";
import type { DraftEditorProps } from "./use-draft.ts";

const CodeEditor = dynamic(async () => (await import("../../ui/code-editor.tsx")).CodeEditor);
/** Maximum number of scripts in the drop-down. The user can still run any other script by typing the command. */
const MAX_ENTRY_POINTS = 500;

/** Lets the user add files and folders, choose the script to run, and edit that script and task.yaml. */
export function FilesEditor({
  draft,
  onChange,
  changeFiles,
}: DraftEditorProps & { changeFiles(change: DraftUpdate): Promise<unknown> }) {
  const texts: Record<string, string> = { ...draft.texts, [TASK_FILE]: draft.yaml };
  const paths = Object.keys(texts);
  const [chosen, choose] = useState("");
  const path = [chosen, draft.start ?? ""].find((one) => paths.includes(one)) ?? (paths[0] as string);
  const {
    mutate: change,
    isPending,
    error,
  } = useMutation({ mutationFn: changeFiles, networkMode: "always" });
  const onPick = (picked: Promise<PickedItem[]>): void =>
    change(async (now) => withPickedFiles(now, await picked));
  const drop = (event: DragEvent) => {
    if (!event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    event.stopPropagation();
    if (event.type === "drop") onPick(readDroppedItems(event.dataTransfer));
  };
  const starts = interactiveKindOfDraft(draft) ? [] : entryPointsOf(draft).slice(0, MAX_ENTRY_POINTS);
  // A shell has no script, and its task file's command only keeps the machine idle.
  const isFolded = chosen === "" && path === TASK_FILE && interactiveKindOfDraft(draft) === "shell";
  return (
    <>
      <section className={styles.files} aria-label="Files" onDragOverCapture={drop} onDropCapture={drop}>
        <div className={`row muted ${styles.bar}`}>
          <FilePicker label="Add a folder" isFolder onPick={onPick} />
          <FilePicker label="Add files" isFolder={false} onPick={onPick} />
          <span role="status">{isPending ? "Reading" : "or drop them here"}</span>
        </div>
        <AddedFiles draft={draft} change={change} onPick={onPick} />
        {starts.length > 0 && (
          <div className={styles.start} data-asking={lacksScript(draft)}>
            <SelectField
              label="Which script?"
              value={draft.start ?? ""}
              onChange={({ target: { value } }) => change((now) => withEntryPoint(now, value))}
            >
              {!draft.start && (
                <option value="">{lacksScript(draft) ? "Choose one" : "That of the command"}</option>
              )}
              {starts.map((start) => (
                <option key={start} value={start}>
                  {start}
                </option>
              ))}
            </SelectField>
          </div>
        )}
        <div className={`row spread ${styles.bar} ${styles.tabs}`}>
          <Choices
            label="Open file"
            options={Object.fromEntries(paths.map((one) => [one, one]))}
            value={isFolded ? "" : path}
            onChange={choose}
          />
          {!isFolded && <span className={`muted ${styles.keys}`}>Esc, then Tab leaves the editor</span>}
          {path !== TASK_FILE &&
            (sourceOf(draft, path) === undefined ||
              (path !== draft.start && draft.editedHere?.includes(path))) && (
              <Button
                size="small"
                variant="ghost"
                aria-label={`Remove ${path}`}
                onClick={() => change((now) => withoutFile(now, path))}
              >
                Remove
              </Button>
            )}
        </div>
        {!isFolded && (
          <div className={styles.editor}>
            <CodeEditor
              path={path}
              text={texts[path] ?? ""}
              onChange={(text) =>
                onChange(
                  path === TASK_FILE
                    ? { ...draft, yaml: text }
                    : { ...draft, texts: { ...draft.texts, [path]: text } },
                )
              }
            />
          </div>
        )}
      </section>
      {error !== null && <ErrorNotice error={error} />}
    </>
  );
}
