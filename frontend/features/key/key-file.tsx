import { newSpendingKey, readKeyFile, type SpendingKey, writeKeyFile } from "@dekuper/client";
import { type ChangeEvent, useId } from "react";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useAction } from "../market/use-action.ts";
import styles from "./key-file.module.css";
import { useKey } from "./key-provider.tsx";

/** Loads a saved key, also from the command line. */
export function KeyFilePicker() {
  const id = useId();
  const { setKey } = useKey();
  const open = useAction(async (file: File) => setKey(readKeyFile(await file.text()), true));
  const choose = (event: ChangeEvent<HTMLInputElement>) => {
    const file = event.target.files?.[0];
    if (file !== undefined) open.mutate(file);
    event.target.value = "";
  };
  return (
    <div className={styles.picker}>
      <label htmlFor={id}>Or open a key file, also one from another site</label>
      <input id={id} type="file" accept=".txt,.key,text/plain" onChange={choose} />
      {open.error !== null && <ErrorNotice error={open.error} />}
    </div>
  );
}

function saveKey(key: SpendingKey): void {
  saveAs(`dekuper-key-${key.account.address.slice(0, 10)}.txt`, stringToBytes(writeKeyFile(key)));
}

/** Makes a random key, and saves its file. */
export function StartWithoutWallet() {
  const { setKey } = useKey();
  const start = () => {
    const key = newSpendingKey();
    saveKey(key);
    setKey(key, true);
  };
  return (
    <>
      <Button size="large" onClick={start}>
        Start without a wallet
      </Button>
      <p className="muted">
        This makes a key, and saves it as a file. Keep that file: nothing else can bring your balance back.
      </p>
    </>
  );
}

/** Saves the key as a file, which the command line takes too. */
export function SaveKeyButton() {
  const { key, former, setKey } = useKey();
  if (key === undefined) return null;
  return (
    <Button
      onClick={() => {
        saveKey(key);
        setKey(key, true, former);
      }}
    >
      Save key as a file
    </Button>
  );
}

/** Says why the key takes no money: nobody knows that it can be restored. */
export function KeyReminder() {
  const { key, isSafe } = useKey();
  if (key === undefined || isSafe) return null;
  return (
    <Notice tone="warning">
      <p>
        Save the key of your balance as a file before you add money. Your wallet has not shown that signing in
        again would bring it back.
      </p>
      <div>
        <SaveKeyButton />
      </div>
    </Notice>
  );
}
