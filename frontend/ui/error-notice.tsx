import type { ReactNode } from "react";
import { Button, LinkButton } from "./button.tsx";
import { describeError, isRejectedByUser } from "./describe-error.ts";
import { InlineCode } from "./inline-code.tsx";
import styles from "./notice.module.css";
import { Notice } from "./notice.tsx";

/** Shows an error and what to do about it. Its code is only in the markup, for tests and bug reports. */
export function ErrorNotice({
  error,
  onRetry,
  actions,
}: {
  error: unknown;
  onRetry?: (() => void) | undefined;
  /** Buttons that resolve the error. They replace the hint, unless that warns about trust. */
  actions?: ReactNode;
}) {
  if (isRejectedByUser(error)) {
    return (
      <Notice tone="warning" alert>
        You declined in your wallet, so that request was not sent.
      </Notice>
    );
  }
  const { message, hint, code, isAboutTrust } = describeError(error);
  return (
    <Notice tone="bad" alert>
      <p className={styles.title} data-code={code}>
        <InlineCode text={message} />
      </p>
      {hint !== "" && (!actions || isAboutTrust) && (
        <p>
          <InlineCode text={hint} />
        </p>
      )}
      {(actions || onRetry || isAboutTrust) && (
        <div className={`row ${styles.actions}`}>
          {actions}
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
