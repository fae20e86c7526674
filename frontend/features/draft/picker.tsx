import type { MouseEvent } from "react";
import { type PickedItem, pickedItemFromHandle, pickedItemsFromFiles } from "./picked.ts";
import styles from "./picker.module.css";

/** The file pickers of the File System Access API, which Firefox and Safari do not support. */
interface HandlePickers {
  showDirectoryPicker?(): Promise<FileSystemHandle>;
  showOpenFilePicker?(options: { multiple: true }): Promise<FileSystemHandle[]>;
}

interface Props {
  readonly label: string;
  /** The name of the item to add, which screen readers announce when the label alone is ambiguous. */
  readonly of?: string;
  readonly isFolder: boolean;
  /** Handles can be read again later, but Chromium omits names that it considers unsafe from their folders. Default: true. */
  readonly usesHandles?: boolean;
  readonly onPick: (picked: Promise<PickedItem[]>) => void;
}

/** A button that picks files or a folder. It uses file system handles where supported, and a plain file input otherwise. */
export function FilePicker({ label, of, isFolder, usesHandles = true, onPick }: Props) {
  const pickHandles = (event: MouseEvent): void => {
    const pickers = window as HandlePickers;
    const asked = isFolder
      ? pickers.showDirectoryPicker?.()
      : pickers.showOpenFilePicker?.({ multiple: true });
    if (asked === undefined) return;
    event.preventDefault();
    asked.then(
      (handles) => onPick(Promise.resolve([handles].flat().map(pickedItemFromHandle))),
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
        onClick={usesHandles ? pickHandles : undefined}
        onChange={({ target }) => {
          const files = [...(target.files ?? [])].map((blob) => ({
            path: blob.webkitRelativePath || blob.name,
            blob,
          }));
          onPick(Promise.resolve(pickedItemsFromFiles(files)));
          target.value = "";
        }}
      />
    </label>
  );
}
