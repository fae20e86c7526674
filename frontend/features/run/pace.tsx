import { describePace, paceOf } from "@dekuper/client/internal/progress";
import type { Token } from "@dekuper/protocol";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./run.module.css";

/** Shows a run's speed and expected end. */
export function RunPace({ run, view, token, now }: RunSectionProps & { token: Token; now: number }) {
  const pace = paceOf({ run, statuses: view.sites ?? [view.status], now });
  if (pace === undefined) return null;
  return (
    <dl className={`${styles.facts} ${styles.pace}`}>
      {describePace(pace, token).fields.map(([label, text]) => (
        <div key={label}>
          <dt className="muted">{label}</dt>
          <dd>{text}</dd>
        </div>
      ))}
    </dl>
  );
}
