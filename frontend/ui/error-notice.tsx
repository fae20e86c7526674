import { Button, LinkButton } from "./button.tsx";
import { describeError, isRejectedByUser } from "./describe-error.ts";
import { InlineCode } from "./inline-code.tsx";
import styles from "./notice.module.css";
import { Notice } from "./notice.tsx";

/** An error as sentence, hint and code. A refusal by the trust policy is no fault, so it has a button in place of the code. */
export function ErrorNotice({ error, onRetry }: { error: unknown; onRetry?: (() => void) | undefined }) {
  if (isRejectedByUser(error)) {
    return (
      <Notice tone="warning" alert>
        You declined in your wallet, so nothing was changed.
      </Notice>
    );
  }
  const { message, hint, code, isAboutTrust } = describeError(error);
  return (
    <Notice tone="bad" alert>
      <p className={styles.title}>{message}</p>
      <p>
        <InlineCode text={hint} /> {!isAboutTrust && <code className={styles.code}>{code}</code>}
      </p>
      {(onRetry !== undefined || isAboutTrust) && (
        <div className={`row ${styles.actions}`}>
          {onRetry && (
            <Button size="small" onClick={onRetry}>
              Try again
            </Button>
          )}
          {isAboutTrust && (
            <LinkButton size="small" href="/trust">
              Review whom you trust
            </LinkButton>
          )}
        </div>
      )}
    </Notice>
  );
}
