import type { OwnerStatus } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";
import { Card } from "../../ui/page.tsx";
import styles from "./provide.module.css";

const STATE_LABELS: ReadonlyMap<string, string> = new Map([
  ["other", "used by other pods"],
  ["in-use", "in use outside Kubernetes"],
  ["failed", "failed their test"],
  ["untested", "not tested yet"],
  ["unpriced", "without a price"],
]);

/** Divides a node's GPUs by what they are doing. */
export function GpuUsage({
  gpus: { total, rented, free, withheld },
}: {
  gpus: NonNullable<OwnerStatus["gpus"]>;
}) {
  const other = Object.values(withheld).reduce((left, count) => left - count, total - rented - free);
  const states = Object.entries({ rented, other, ...withheld, free }).filter(([, count]) => count > 0);
  return (
    <Card className={styles.usage}>
      <h3>{counted(total, "GPU")}</h3>
      <div className={styles.meter} aria-hidden="true">
        {states.map(([state, count]) => (
          <span key={state} data-state={state} style={{ flexGrow: count }} />
        ))}
      </div>
      <ul className={styles.legend}>
        {states.map(([state, count]) => (
          <li key={state}>
            <span data-state={state} />
            {`${count} ${STATE_LABELS.get(state) ?? state}`}
          </li>
        ))}
      </ul>
    </Card>
  );
}
