import type { SpendingKey } from "@dekuper/client";
import { useState } from "react";
import { HexText } from "../../ui/address.tsx";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card } from "../../ui/page.tsx";
import { SaveKeyButton } from "../key/key-file.tsx";
import { useKey } from "../key/key-provider.tsx";
import styles from "./account.module.css";
import { FormerKey, ReplaceKey } from "./former-keys.tsx";

/** Explains the browser's spending key, what it can lose, and how to save or replace it. */
export function KeyCard({ newest }: { newest: SpendingKey }) {
  const { former, isSafe, setKey } = useKey();
  const [asksToLeave, setAsksToLeave] = useState(false);
  const [isReplacing, setIsReplacing] = useState(false);
  return (
    <Card className={styles.key}>
      <div className={styles.form}>
        <div className={styles.formHead}>
          <h2>Your key</h2>
          <p>
            This browser keeps the key of your balance,{" "}
            <HexText value={newest.account.address} label="account address" />. It can lose only the money
            that you add.
          </p>
        </div>
        {asksToLeave && (
          <Notice tone="warning" alert>
            You have not saved the key yet. If your wallet cannot recreate it, your balance is lost.
          </Notice>
        )}
        <div className={styles.buttons}>
          {isSafe && <SaveKeyButton />}
          {isSafe && (
            <Button variant="ghost" onClick={() => setIsReplacing(!isReplacing)}>
              Replace key
            </Button>
          )}
          <Button
            variant={asksToLeave ? "danger" : "ghost"}
            onClick={() => (isSafe || asksToLeave ? setKey(undefined) : setAsksToLeave(true))}
          >
            {asksToLeave ? "Sign out without saving" : "Sign out"}
          </Button>
        </div>
        {isReplacing && <ReplaceKey current={newest} onDone={() => setIsReplacing(false)} />}
        {former.map((key) => (
          <FormerKey key={key.account.address} former={key} />
        ))}
      </div>
    </Card>
  );
}
