import { describeGoodput, goodputOf } from "@dekuper/client/internal/progress";
import { useNow } from "../../ui/use-now.ts";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./run.module.css";

/** Shows the share of the paid time that produced new training steps, and how the rest was spent. */
export function Goodput({ run, view }: Pick<RunSectionProps, "run" | "view">) {
  const now = useNow();
  const goodput = goodputOf({
    run: run.local?.launched ?? run,
    tasks: run.tasks,
    statuses: view.sites ?? [view.status],
    now,
  });
  if (goodput === undefined) return null;
  const { share, rest } = describeGoodput(goodput);
  return (
    <section className={styles.goodput} aria-label="Goodput">
      <p>
        <strong>Goodput:</strong> {share}.
      </p>
      <progress value={goodput.share} aria-hidden />
      {rest.length > 0 && (
        <p className="muted">The rest: {rest.map(([use, time]) => `${time} ${use}`).join(", ")}.</p>
      )}
    </section>
  );
}
