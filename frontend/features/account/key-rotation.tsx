/**
 * Older versions of the app could derive a spending key from a contract wallet's signature. Such a signature is not
 * secret, so others can compute the key. The rotation creates a random key, has the user confirm its backup, and only then
 * moves the balance, so that the money never sits under a key that cannot be restored.
 */

import type { SpendingKey } from "@dekuper/client/internal/account";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useKey } from "../key/key-provider.tsx";
import type { RotationStep } from "../key/use-rotation-step.ts";
import { useAction } from "../market/use-action.ts";
import { useSupervision } from "../supervisor/supervision-provider.tsx";
import styles from "./account.module.css";
import { useMoveBalance } from "./former-keys.tsx";
import { KeyBackupReminder, useSignInWithRandomKey } from "./key-file.tsx";
import { PaymentError } from "./payment-error.tsx";

const STEP_TITLES: Readonly<Record<RotationStep, string>> = {
  replace: "Step 1 of 3: make a new key",
  backup: "Step 2 of 3: confirm its backup",
  move: "Step 3 of 3: move your balance",
};

/** A three-step wizard that replaces an exposed spending key with a random key. */
export function KeyRotation({ step, current }: { step: RotationStep; current: SpendingKey }) {
  return (
    <div className={styles.form}>
      <p role="status">
        <strong>{STEP_TITLES[step]}</strong>
      </p>
      {step === "replace" && <ReplaceStep current={current} />}
      {step === "backup" && (
        <>
          <p>Your balance stays with the old key until the next step.</p>
          <KeyBackupReminder />
        </>
      )}
      {step === "move" && <MoveBalanceStep current={current} />}
    </div>
  );
}

function ReplaceStep({ current }: { current: SpendingKey }) {
  const { secrecy, former, setSecrecy } = useKey();
  const switchToRandomKey = useSignInWithRandomKey();
  const replacing = useAction(async () => {
    setSecrecy([...former, current], "exposed");
    switchToRandomKey();
  });
  const isSuspect = secrecy === "suspect";
  return (
    <>
      <Notice tone="bad" alert>
        {isSuspect
          ? "This browser has used a contract wallet. If an earlier version of this app made your key from that wallet's signature, "
          : "An earlier version of this app made your key from a contract wallet's signature. That signature is no secret, so "}
        others can compute the key, spend your balance and read your runs. Send no money to it.
      </Notice>
      <p className="muted">
        The new key is random, and is saved as a file. If you have replaced this key before, sign out and open
        that file instead.
      </p>
      <div className={styles.buttons}>
        <Button variant="primary" onClick={() => replacing.mutate()}>
          Make a new key
        </Button>
        {isSuspect && (
          <Button className={styles.wraps} onClick={() => setSecrecy([current], "secret")}>
            My key is not from that wallet
          </Button>
        )}
      </div>
      {replacing.error !== null && <ErrorNotice error={replacing.error} />}
    </>
  );
}

function MoveBalanceStep({ current }: { current: SpendingKey }) {
  const { exposedFormer, setSecrecy } = useKey();
  const move = useMoveBalance();
  // Wait for the supervisor, which is needed to transfer the allowances.
  const isReady = useSupervision() !== undefined;
  const finish = (): void => setSecrecy(exposedFormer, "retired");
  const moving = useAction(async () => {
    // Start with the newest key: it holds the balance, and must not be blocked by an older key that is out of gas.
    for (const old of exposedFormer.toReversed()) await move(old, current);
  }, finish);
  return (
    <>
      <p>From now on, sign in with the new key's file. Your wallet can still add money.</p>
      <p className="muted">
        The old key retains what its running tasks need. Others can still take that, read its runs and
        volumes, and spend its allowances. So stop those runs, change the secrets that they had, and close the
        allowances.
      </p>
      <div className={styles.buttons}>
        <Button variant="primary" busy={moving.isPending || !isReady} onClick={() => moving.mutate()}>
          Move the balance
        </Button>
        <Button variant="ghost" disabled={moving.isPending} onClick={finish}>
          Leave it there
        </Button>
      </div>
      {moving.error !== null && <PaymentError error={moving.error} />}
    </>
  );
}
