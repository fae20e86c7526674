import { newSpendingKey, readKeyFile, type SpendingKey, writeKeyFile } from "@dekuper/client/internal";
import { DekuperError } from "@dekuper/protocol";
import { decodeBlob } from "@dekuper/protocol/internal";
import { type ChangeEvent, useId } from "react";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { shortHex } from "../../ui/short-hex.ts";
import styles from "../key/key-file.module.css";
import { useKey } from "../key/key-provider.tsx";
import { parseSecrecy, readSecrecy, type Secrecy } from "../key/secrecy.ts";
import { useAction } from "../market/use-action.ts";

/** Only this much of a file is read, because the user may choose any. */
const MAX_BYTES = 65_536;

const fileNameOf = (key: SpendingKey): string => `dekuper-key-${key.account.address.slice(0, 10)}.txt`;

/** Starts the download of a key's file, which the command takes too. A page cannot know whether the browser has saved it. */
export function saveKey(key: SpendingKey): void {
  saveAs(fileNameOf(key), stringToBytes(`${writeKeyFile(key)}secrecy: ${readSecrecy(key)}\n`));
}

/** Returns the function that signs in with a new random key, and downloads its file. A key that was signed in becomes a former one. */
export function useRandomKey(): () => void {
  const { key: current, former, setKey, setSecrecy } = useKey();
  return () => {
    const key = newSpendingKey();
    setKey(key, false, current && [...former, current]);
    setSecrecy([key], "secret");
    saveKey(key);
  };
}

/** Makes the error for a backup that holds `found` in the place of `wanted`. */
export function anotherKey(found: SpendingKey, wanted: SpendingKey): DekuperError {
  const [is, isNot] = [found, wanted].map(({ account }) => shortHex(account.address));
  return new DekuperError("KEYSTORE_INVALID", `That gives the key of ${is}, not of ${isNot}.`, {
    hint: `The app saves this key as ${fileNameOf(wanted)}.`,
  });
}

/** Reads a saved key, also one of the command. It shows what `onKey` throws. */
export function KeyFilePicker({
  label,
  onKey,
}: {
  label: string;
  onKey: (key: SpendingKey, secrecy: Secrecy) => void;
}) {
  const id = useId();
  const open = useAction(async (file: File) => {
    const text = await decodeBlob(file.slice(0, MAX_BYTES));
    onKey(readKeyFile(text), parseSecrecy(/^secrecy:\s*(\w+)/m.exec(text)?.[1]));
  });
  const choose = (event: ChangeEvent<HTMLInputElement>) => {
    const file = event.target.files?.[0];
    if (file !== undefined) open.mutate(file);
    event.target.value = "";
  };
  return (
    <div className={styles.picker}>
      <label htmlFor={id}>{label}</label>
      <input id={id} type="file" accept=".txt,.key,text/plain" onChange={choose} />
      {open.error !== null && <ErrorNotice error={open.error} />}
    </div>
  );
}

export function SaveKeyButton({ spendingKey }: { spendingKey: SpendingKey }) {
  return <Button onClick={() => saveKey(spendingKey)}>Save key as a file</Button>;
}

/** Asks for the key's file until the user has shown a backup. Until then, the app takes no money. */
export function KeyReminder() {
  const { key: spendingKey, isSafe, setKey } = useKey();
  if (spendingKey === undefined || isSafe) return null;
  const confirm = (found: SpendingKey): void => {
    if (found.account.address !== spendingKey.account.address) throw anotherKey(found, spendingKey);
    setKey(spendingKey, true);
  };
  return (
    <div className="stack">
      <Notice tone="warning">
        Confirm your key's backup before you add money. If this browser loses its data, only the file{" "}
        {fileNameOf(spendingKey)} brings your balance back.
      </Notice>
      <KeyFilePicker label="Open the saved file, to show that you have it" onKey={confirm} />
      <div className="row">
        <span className="muted">No such file?</span>
        <SaveKeyButton spendingKey={spendingKey} />
      </div>
    </div>
  );
}
