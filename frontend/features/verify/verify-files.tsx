import { type DragEvent, useState } from "react";
import type { Hex } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { readDroppedItems } from "../draft/dropped.ts";
import type { PickedItem } from "../draft/picked.ts";
import { FilePicker } from "../draft/picker.tsx";
import { VerificationReport } from "./report.tsx";
import { useVerification } from "./use-verification.ts";
import styles from "./verify.module.css";

const MAX_NAMED_ITEMS = 5;

/** Verifies dropped files in the browser, without a key or an upload. On a task's page, `taskId` rejects other tasks' receipts. */
export function VerifyFiles({ taskId }: { taskId?: Hex }) {
  const [items, setItems] = useState<readonly PickedItem[]>([]);
  const [pickError, setPickError] = useState<unknown>();
  const [isDragging, setIsDragging] = useState(false);
  const state = useVerification(items, taskId);
  const add = (picked: Promise<PickedItem[]>): void => {
    setPickError(undefined);
    picked.then((added) => setItems((before) => withAdded(before, added)), setPickError);
  };
  const onDrag = (event: DragEvent): void => {
    event.preventDefault();
    setIsDragging(event.type === "dragover");
    if (event.type === "drop") add(readDroppedItems(event.dataTransfer, { usesHandles: false }));
  };
  const names = items.slice(0, MAX_NAMED_ITEMS).map(({ name }) => name);
  return (
    <div className={`stack ${styles.verify}`}>
      <section
        className={styles.zone}
        aria-label="Files to verify"
        data-dragging={isDragging}
        onDragOver={onDrag}
        onDragLeave={onDrag}
        onDrop={onDrag}
      >
        <p>
          Drop a result folder here, its ZIP archive, or a file with its <code>receipt.json</code>.
        </p>
        <div className={styles.actions}>
          <FilePicker label="Choose a folder" isFolder usesHandles={false} onPick={add} />
          <FilePicker label="Choose files" isFolder={false} onPick={add} />
          {items.length > 0 && (
            <Button size="small" onClick={() => setItems([])}>
              Start over
            </Button>
          )}
        </div>
        <p className="muted">
          {names.join(", ") ||
            "Your browser reads the files. Nothing is uploaded, even if its dialog uses that word."}
          {items.length > names.length && ` and ${items.length - names.length} more`}
        </p>
      </section>
      <div role="status" className="stack">
        {state.kind === "reading" && <p className="muted">Checking: {state.percent} %</p>}
        {state.kind === "needs-receipt" && (
          <Notice tone="info">
            Now add the result's <code>receipt.json</code>, which is next to its <code>output</code> folder.
          </Notice>
        )}
        {state.kind === "needs-files" && (
          <Notice tone="info">
            Now add the files to check: the <code>output</code> folder, or any file from it.
          </Notice>
        )}
        {state.kind === "done" && <VerificationReport found={state.found} taskId={taskId} />}
      </div>
      {state.kind === "failed" && <ErrorNotice error={state.error} onRetry={() => setItems([...items])} />}
      {pickError !== undefined && <ErrorNotice error={pickError} />}
    </div>
  );
}

/**
 * A receipt and its files may come one after the other. A new folder replaces all but a receipt that is waiting alone, and an
 * earlier folder stays only if its receipt follows. A ZIP archive counts as a folder.
 */
function withAdded(before: readonly PickedItem[], added: readonly PickedItem[]): readonly PickedItem[] {
  const hasFolder = (items: readonly PickedItem[]): boolean =>
    items.some(({ name, content }) => typeof content === "object" || /\.zip$/i.test(name));
  const isReceipt = ([first, ...others]: readonly PickedItem[]): boolean =>
    others.length === 0 && first?.name.endsWith(".json") === true;
  if ((hasFolder(added) && !isReceipt(before)) || (hasFolder(before) && !isReceipt(added))) return added;
  return [...new Map([...before, ...added].map((item) => [item.name, item])).values()];
}
