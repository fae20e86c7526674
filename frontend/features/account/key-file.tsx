import { readKeyFile } from "@dekuper/client";
import { newSpendingKey, type SpendingKey, writeKeyFile } from "@dekuper/client/internal/account";
import { DekuperError, decodeFile } from "@dekuper/protocol";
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

/** Maximum number of bytes to read from a key file, since the user could pick a file of any size. */
const MAX_KEY_FILE_BYTES = 65_536;

const fileNameOf = (key: SpendingKey): string => `dekuper-key-${key.account.address.slice(0, 10)}.txt`;

/** Downloads the key as a file, which the CLI also accepts. The page cannot tell whether the browser actually saved it. */
export function downloadKeyFile(key: SpendingKey): void {
  saveAs(fileNameOf(key), stringToBytes(`${writeKeyFile(key)}secrecy: ${readSecrecy(key)}\n`));
}

/** Returns a function that signs in with a new random key and downloads its file. The current key joins the former keys. */
export function useSignInWithRandomKey(): () => void {
  const { key: current, former, setKey, setSecrecy } = useKey();
  return () => {
    const key = newSpendingKey();
    setKey(key, false, current && [...former, current]);
    setSecrecy([key], "secret");
    downloadKeyFile(key);
  };
}

/** Creates the error for a backup that contains the key `found` instead of `wanted`. */
export function wrongKeyError(found: SpendingKey, wanted: SpendingKey): DekuperError {
  const [is, isNot] = [found, wanted].map(({ account }) => shortHex(account.address));
  return new DekuperError("KEYSTORE_INVALID", `That is the key of ${is}, not of ${isNot}.`, {
    hint: `The app saves this key as ${fileNameOf(wanted)}.`,
  });
}

/** A file input that opens a key file saved by the app or the CLI. It displays any error that `onKey` throws. */
export function KeyFilePicker({
  label,
  onKey,
}: {
  label: string;
  onKey: (key: SpendingKey, secrecy: Secrecy) => void;
}) {
  const id = useId();
  const open = useAction(async (file: File) => {
    const bytes = new Uint8Array(await file.slice(0, MAX_KEY_FILE_BYTES).arrayBuffer());
    const text = decodeFile(bytes, file.name, "KEYSTORE_INVALID");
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
  return <Button onClick={() => downloadKeyFile(spendingKey)}>Save key as a file</Button>;
}

/** Asks the user to open the key's file to prove that they have a backup. The app offers no deposits until they do. */
export function KeyBackupReminder() {
  const { key: spendingKey, isSafe, setKey } = useKey();
  if (spendingKey === undefined || isSafe) return null;
  const confirm = (found: SpendingKey): void => {
    if (found.account.address !== spendingKey.account.address) throw wrongKeyError(found, spendingKey);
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
        <span className="muted">Lost the file?</span>
        <SaveKeyButton spendingKey={spendingKey} />
      </div>
    </div>
  );
}
