import { useMutation } from "@tanstack/react-query";
import dynamic from "next/dynamic";
import Link from "next/link";
import type { DragEvent, ReactNode } from "react";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { entryPointsOf, withEntryPoint, withoutFile, withPickedFiles } from "../draft/add-files.ts";
import { type DraftUpdate, sourceOf, TASK_FILE } from "../draft/draft.ts";
import { readDroppedItems } from "../draft/dropped.ts";
import { interactiveKindOfDraft, lacksScript } from "../draft/edit.ts";
import { summarizeSettings } from "../draft/fields.ts";
import type { PickedItem } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import { AddedFiles } from "./added-files.tsx";
import styles from "./files-editor.module.css";
import type { DraftEditorProps } from "./use-draft.ts";

const CodeEditor = dynamic(async () => (await import("../../ui/code-editor.tsx")).CodeEditor);
/** Maximum number of scripts in the drop-down. The user can still run any other script by typing the command. */
const MAX_ENTRY_POINTS = 500;

interface Props extends DraftEditorProps {
  readonly changeFiles: (change: DraftUpdate) => Promise<unknown>;
  /** The path of the tab that the user has opened, or an empty string. */
  readonly chosen: string;
  readonly choose: (path: string) => void;
  /** Shown beside the tabs. */
  readonly children: ReactNode;
}

/** Lets the user add files, choose the script to run, and edit that script and task.yaml. A recipe has only task.yaml. */
export function FilesEditor({ draft, onChange, changeFiles, chosen, choose, children }: Props) {
  const texts: Record<string, string> = { ...(!draft.recipe && draft.texts), [TASK_FILE]: draft.yaml };
  const paths = Object.keys(texts);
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
  // Recipes, shells and notebooks have no script to edit here.
  const isFolded = chosen === "" && Boolean(draft.recipe ?? interactiveKindOfDraft(draft));
  const settings = isFolded || path !== TASK_FILE ? summarizeSettings(draft) : [];
  return (
    <>
      <section
        className={styles.files}
        aria-label="Files"
        data-editor
        tabIndex={-1}
        onDragOverCapture={drop}
        onDropCapture={drop}
      >
        {!draft.recipe && (
          <>
            <div className={`row muted ${styles.bar}`}>
              <FilePicker label="Add a folder" isFolder onPick={onPick} />
              <FilePicker label="Add files" isFolder={false} onPick={onPick} />
              <span role="status">{isPending ? "Reading" : "or drop them here"}</span>
            </div>
            <AddedFiles draft={draft} change={change} onPick={onPick} />
          </>
        )}
        {starts.length > 0 && (
          <div className={styles.start} data-asking={lacksScript(draft)}>
            <SelectField
              label="Which script?"
              value={draft.start ?? ""}
              onChange={({ target: { value } }) => change((now) => withEntryPoint(now, value))}
            >
              {!draft.start && (
                <option value="">{lacksScript(draft) ? "Choose one" : "The one in the command"}</option>
              )}
              {starts.map((start) => (
                <option key={start} value={start}>
                  {start}
                </option>
              ))}
            </SelectField>
          </div>
        )}
        <div className={`row ${styles.bar} ${styles.tabs}`}>
          <Choices
            label="Open file"
            options={Object.fromEntries(paths.map((one) => [one, one]))}
            value={isFolded ? "" : path}
            onChange={choose}
          />
          <span className={`muted ${styles.about}`}>
            {path === TASK_FILE && !isFolded ? (
              <Link href="/docs/reference/task-file" target="_blank" prefetch={false}>
                All fields
              </Link>
            ) : (
              "has all other settings"
            )}
          </span>
          {!isFolded && <span className={`muted ${styles.keys}`}>Esc, then Tab leaves the editor</span>}
          {children}
          {!isFolded &&
            path !== TASK_FILE &&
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
        {settings.length > 0 && (
          <ul className={styles.settings} aria-label="Settings in task.yaml">
            {settings.map((setting) => (
              <li key={setting}>{setting}</li>
            ))}
          </ul>
        )}
      </section>
      {error !== null && <ErrorNotice error={error} />}
    </>
  );
}
