import type { RecipeReport } from "@dekuper/client/internal";
import styles from "./recipe.module.css";

const METRICS = {
  accuracy: ["Accuracy", "share of correct labels"],
  macro_f1: ["Macro F1", "mean over tested labels"],
  loss: ["Loss", "lower is better"],
  perplexity: ["Perplexity", "lower is better"],
} as const;
const STAGES = [
  ["majority", "Majority label"],
  ["before", "Before"],
  ["after", "After"],
] as const;

/** Draws each held-out score as bars, before and after training. */
export function Scores({ scores, isClassifier }: Pick<RecipeReport, "scores"> & { isClassifier: boolean }) {
  const format = (value: number): string =>
    isClassifier ? `${(100 * value).toFixed(1)}%` : value.toPrecision(4);
  return (
    <div className={styles.scores}>
      {scores.map((score) => {
        const [title, about] = METRICS[score.metric];
        const full = isClassifier ? 1 : Math.max(score.before ?? 0, score.after ?? 0) || 1;
        return (
          <figure key={title} aria-label={title}>
            <figcaption>
              {title} <span className="muted">{about}</span>
            </figcaption>
            <dl>
              {STAGES.slice(isClassifier ? 0 : 1).map(([stage, name]) => (
                <div key={stage} data-stage={stage}>
                  <dt>{name}</dt>
                  <dd>
                    <span className={styles.bar}>
                      <span style={{ width: `${Math.max(0, (100 * (score[stage] ?? 0)) / full)}%` }} />
                    </span>
                    {score[stage] === null ? "diverged" : format(score[stage])}
                  </dd>
                </div>
              ))}
            </dl>
          </figure>
        );
      })}
    </div>
  );
}
