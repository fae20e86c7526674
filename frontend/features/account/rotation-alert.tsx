import { useRouter } from "next/router";
import { LinkButton } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import type { RotationStep } from "../key/use-rotation-step.ts";
import styles from "./account.module.css";

/** Warns of an exposed key, and links to the key rotation on the Balance page. Hidden on that page itself. */
export function RotationAlert({ step }: { step: RotationStep }) {
  if (useRouter().pathname === "/account") return null;
  return (
    <div className={styles.abovePage}>
      <Notice tone="bad" alert>
        <div className="row spread">
          {step === "replace"
            ? "Others may be able to compute your key, and spend your balance."
            : "Your balance is still with your old key, where others may spend it."}
          <LinkButton size="small" href="/account">
            {step === "replace" ? "Replace your key" : "Finish replacing your key"}
          </LinkButton>
        </div>
      </Notice>
    </div>
  );
}
