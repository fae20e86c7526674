import type { MouseEvent } from "react";
import { type Picked, pickedOfFiles, pickedOfHandle } from "../draft/picked.ts";
import styles from "./files-editor.module.css";

/** The pickers of the File System Access API. Firefox and Safari have none. */
interface HandlePickers {
  showDirectoryPicker?(): Promise<FileSystemHandle>;
  showOpenFilePicker?(options: { multiple: true }): Promise<FileSystemHandle[]>;
}

interface Props {
  readonly label: string;
  /** For screen readers, where the label alone does not say what is added. */
  readonly of?: string;
  readonly isFolder: boolean;
  readonly onPick: (picked: Promise<Picked[]>) => void;
}

/** Asks for handles where the browser has them, and for files elsewhere. */
export function Picker({ label, of, isFolder, onPick }: Props) {
  const pickHandles = (event: MouseEvent): void => {
    const pickers = window as HandlePickers;
    const asked = isFolder
      ? pickers.showDirectoryPicker?.()
      : pickers.showOpenFilePicker?.({ multiple: true });
    if (asked === undefined) return;
    event.preventDefault();
    asked.then(
      (handles) => onPick(Promise.resolve([handles].flat().map(pickedOfHandle))),
      (error: Error) => error.name === "AbortError" || onPick(Promise.reject(error)),
    );
  };
  return (
    <label className={styles.picker}>
      {label}
      {of && <span className="visually-hidden">: {of}</span>}
      <input
        type="file"
        multiple
        className="visually-hidden"
        {...(isFolder && { webkitdirectory: "" })}
        onClick={pickHandles}
        onChange={({ target }) => {
          const files = [...(target.files ?? [])].map((blob) => ({
            path: blob.webkitRelativePath || blob.name,
            blob,
          }));
          onPick(Promise.resolve(pickedOfFiles(files)));
          target.value = "";
        }}
      />
    </label>
  );
}
