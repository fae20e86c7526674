import { describePace, paceOf } from "@dekuper/client/internal";
import type { Token } from "@dekuper/protocol";
import { Notice } from "../../ui/notice.tsx";
import type { RunSectionProps } from "../watch/run-view.ts";
import { ExtendButton } from "./extend-button.tsx";
import styles from "./run.module.css";

/** Shows a run's speed and expected end, and offers the extension that it needs to finish. */
export function RunPace({ run, view, token, now }: RunSectionProps & { token: Token; now: number }) {
  const pace = paceOf({ run, statuses: view.sites ?? [view.status], now });
  if (pace === undefined) return null;
  const { fields, warning } = describePace(pace, token);
  const needed = pace.overrun?.extendSeconds;
  return (
    <>
      <dl className={`${styles.facts} ${styles.pace}`}>
        {fields.map(([label, text]) => (
          <div key={label}>
            <dt className="muted">{label}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      {warning && (
        <Notice tone="warning">
          <div className="row spread">
            <p>{warning}</p>
            {needed !== undefined && <ExtendButton run={run} token={token} needed={needed} />}
          </div>
        </Notice>
      )}
    </>
  );
}
