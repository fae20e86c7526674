import type { PickedFile } from "@dekuper/client";
import { formatPathList } from "@dekuper/client/internal/runs";
import { formatBytes } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { formatTime } from "../../ui/format-time.ts";
import { withoutFile } from "../draft/add-files.ts";
import {
  allFilesOf,
  type Draft,
  type DraftSource,
  type DraftUpdate,
  firstPathSegment,
  sourceOf,
} from "../draft/draft.ts";
import { excludedPathsOf } from "../draft/load.ts";
import type { PickedItem } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import { editedPathsOf, rereadSources, withoutEdit, withoutSource } from "../draft/sources.ts";
import styles from "./files-editor.module.css";

const MAX_SHOWN_ROWS = 100;

interface Props {
  readonly draft: Draft;
  readonly change: (change: DraftUpdate) => void;
  readonly onPick: (picked: Promise<PickedItem[]>) => void;
}

/** Lists the files and folders that the user has added, and whether each is read from disk or is a copy. */
export function AddedFiles({ draft, change, onPick }: Props) {
  const { sources = [] } = draft;
  const bySource = Map.groupBy(allFilesOf(draft), ({ path }) => sourceOf(draft, path));
  const older = Map.groupBy(
    draft.files.filter(({ path }) => sourceOf(draft, path) === undefined),
    ({ path }) => firstPathSegment(path),
  );
  const again = (name: string, isFolder: boolean) => (
    <FilePicker label="Add again" of={name} isFolder={isFolder} onPick={onPick} />
  );
  const rows = [
    ...sources.map((source) => {
      const { name, handle, isUnread } = source;
      const files = bySource.get(source) ?? [];
      const isFolder =
        source.isProject || handle?.kind === "directory" || files.some(({ path }) => path !== name);
      const remove = () =>
        change((now) => withoutSource(now, now.sources?.find((one) => one.name === name) ?? source));
      return (
        <Row
          key={`${name} ${source.isProject}`}
          {...{ name, isFolder, files, remove }}
          state={describeSourceState(source)}
        >
          {handle && isUnread && (
            <Button size="small" variant="primary" onClick={() => change((now) => rereadSources(now, true))}>
              Allow reading
            </Button>
          )}
          {(handle === undefined || isUnread) && again(name, isFolder)}
        </Row>
      );
    }),
    ...[...older].map(([name, files]) => {
      const isFolder = files[0]?.path !== name;
      const remove = () => change((now) => withoutFile(now, name));
      return (
        <Row key={name} {...{ name, isFolder, files, remove }} state="A copy from an earlier visit">
          {again(name, isFolder)}
        </Row>
      );
    }),
  ];
  const leftOut = excludedPathsOf(draft);
  if (rows.length === 0) return null;
  return (
    <ul className={styles.others}>
      {rows.slice(0, MAX_SHOWN_ROWS)}
      {rows.length > MAX_SHOWN_ROWS && <li className="muted">{rows.length - MAX_SHOWN_ROWS} more</li>}
      {editedPathsOf(draft)
        .filter((path) => sourceOf(draft, path)?.handle)
        .map((path) => (
          <li key={`edited ${path}`}>
            <p className="muted">You have changed {path} here, so runs do not take it from your disk.</p>
            <Button size="small" onClick={() => change((now) => rereadSources(withoutEdit(now, path), true))}>
              Reload from disk
            </Button>
          </li>
        ))}
      {sources.some(({ handle }) => handle?.kind === "directory") && (
        <li>
          <p className="muted">
            Your browser hides files whose names it considers unsafe, such as 12:00.csv or notes~. If the
            folder has any, drop it here to upload a complete copy.
          </p>
        </li>
      )}
      {leftOut.length > 0 && (
        <li>
          <p className="muted">
            Excluded, as ignored or secret: {formatPathList(leftOut)}. To upload one, add it by itself.
          </p>
        </li>
      )}
    </ul>
  );
}

function describeSourceState({ handle, isUnread, addedAt }: DraftSource): string {
  if (handle) return isUnread ? "This page may not read it, or it has moved" : "Read from disk for each run";
  if (isUnread) return "It has changed, or its copy is gone";
  return `Copied on ${formatTime(addedAt / 1000)}. Add it again after a change`;
}

function Row(props: {
  name: string;
  isFolder: boolean;
  files: readonly PickedFile[];
  state: string;
  remove: () => void;
  children: ReactNode;
}) {
  const { name, isFolder } = props;
  const files = props.files.filter(({ path, isIgnored }) => !path.endsWith("/") && !isIgnored);
  const size = formatBytes(files.reduce((sum, { blob }) => sum + blob.size, 0));
  return (
    <li>
      <p>
        <code>{isFolder ? `${name}/` : name}</code>{" "}
        <span className="muted">
          {files.length > 0 && `${isFolder ? `${counted(files.length, "file")}, ` : ""}${size}. `}
          {props.state}.
        </span>
      </p>
      {props.children}
      <Button size="small" variant="ghost" aria-label={`Remove ${name}`} onClick={props.remove}>
        Remove
      </Button>
    </li>
  );
}
