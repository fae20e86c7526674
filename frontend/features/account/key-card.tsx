import type { SpendingKey } from "@dekuper/client/internal/account";
import { useState } from "react";
import { HexText } from "../../ui/address.tsx";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Card } from "../../ui/page.tsx";
import { useKey } from "../key/key-provider.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useCommitments } from "../market/market-queries.ts";
import { useAction } from "../market/use-action.ts";
import styles from "./account.module.css";
import { FormerKey, ReplaceKey } from "./former-keys.tsx";
import { SaveKeyButton } from "./key-file.tsx";
import { SignedOutKeys } from "./signed-out-keys.tsx";

/** Shows the browser's spending key and the risk of leaking it, with buttons to save it, replace it or sign out. */
export function KeyCard({ newest }: { newest: SpendingKey }) {
  const { former, isSafe, secrecy, setKey } = useKey();
  const step = useRotationStep();
  const [isReplacing, setIsReplacing] = useState(false);
  const running = new Set(useCommitments().data?.leases.map(({ taskId }) => taskId)).size;
  const leaving = useAction(async () => setKey(undefined));
  return (
    <Card>
      <div className={styles.form}>
        <div className={styles.formHead}>
          <h2>Your key</h2>
          <p>
            This browser keeps the key of your balance,{" "}
            <HexText value={newest.account.address} label="account address" />. Whoever has it can spend that
            balance, and read your runs.
          </p>
          {secrecy === "unknown" && (
            <p>If it came from a contract wallet, such as Safe, replace it: others can compute such a key.</p>
          )}
        </div>
        <div className={styles.buttons}>
          <SaveKeyButton spendingKey={newest} />
          {isSafe && step === undefined && (
            <Button variant="ghost" onClick={() => setIsReplacing(!isReplacing)}>
              Replace key
            </Button>
          )}
          <Button variant="ghost" onClick={() => leaving.mutate()}>
            Sign out
          </Button>
        </div>
        {running > 0 && (
          <p className="muted">
            Signing out does not stop your runs. You keep paying for {counted(running, "run")}.
          </p>
        )}
        {leaving.error !== null && <ErrorNotice error={leaving.error} />}
        {isReplacing && <ReplaceKey current={newest} onDone={() => setIsReplacing(false)} />}
        {former.map((key) => (
          <FormerKey key={key.account.address} former={key} />
        ))}
      </div>
    </Card>
  );
}

/** Warns that signed-out keys are still stored in this browser, and offers to erase them. */
export function SignedOutCard() {
  if (useKey().signedOut.length === 0) return null;
  return (
    <Card className={styles.key}>
      <div className={styles.form}>
        <div className={styles.formHead}>
          <h2>Signed out, but still in this browser</h2>
          <p>Whoever uses this browser can sign in with these keys. On a shared computer, erase yours.</p>
        </div>
        <SignedOutKeys canErase />
      </div>
    </Card>
  );
}
