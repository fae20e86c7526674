import { describeDelivered, HEAD_VERDICTS, type RecipeReport } from "@dekuper/tune/recipes";
import { LineChart } from "../charts/line-chart.tsx";
import styles from "../recipe/recipe.module.css";

const METRICS = {
  accuracy: ["Accuracy", "share of correct labels"],
  macro_f1: ["Macro F1", "mean over tested labels"],
  loss: ["Loss", "lower is better"],
  perplexity: ["Perplexity", "lower is better"],
} as const;
const STAGES = [
  ["majority", "Majority label"],
  ["before", "Before"],
  ["head", "Linear head"],
  ["after", "After"],
] as const;
const SHOWN_CONFUSIONS = 5;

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
              {STAGES.slice(isClassifier ? 0 : 1)
                .filter(([stage]) => stage in score)
                .map(([stage, name]) => (
                  <div key={stage} data-stage={stage}>
                    <dt>{name}</dt>
                    <dd>
                      <span className={styles.bar}>
                        <span style={{ width: `${Math.max(0, (100 * (score[stage] ?? 0)) / full)}%` }} />
                      </span>
                      {score[stage] === null ? "diverged" : format(score[stage] ?? 0)}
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

/** Shows how the delivered weights were chosen, and which labels they confuse. An older report has none of it. */
export function Findings({ report }: { report: RecipeReport }) {
  const { headVerdict, validation, deliveredStep = 0, confusions = [] } = report;
  const summary = [headVerdict && HEAD_VERDICTS[headVerdict], describeDelivered(report)].join(" ").trim();
  const points = validation?.curve.map(({ step, value }) => ({ step, value: value ?? Number.NaN })) ?? [];
  return (
    <>
      {summary && <p>{summary}</p>}
      {(points.length > 1 || confusions.length > 0) && (
        <div className={styles.findings}>
          {points.length > 1 && (
            <LineChart
              name={`Validation ${validation?.metric}`}
              series={[{ points }]}
              marks={[deliveredStep]}
              headlineStep={report.deliveredStep}
            />
          )}
          {confusions.length > 0 && (
            <table className={styles.texts} aria-label="Most confused labels">
              <thead>
                <tr>
                  <th scope="col">Label</th>
                  <th scope="col">Mistaken for</th>
                  <th scope="col">Rows</th>
                </tr>
              </thead>
              <tbody>
                {[...confusions.slice(0, SHOWN_CONFUSIONS).entries()].map(([at, confusion]) => (
                  <tr key={at}>
                    <td>
                      <bdi>{confusion.expected}</bdi>
                    </td>
                    <td>
                      <bdi>{confusion.predicted}</bdi>
                    </td>
                    <td>{confusion.rows.toLocaleString("en")}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          )}
        </div>
      )}
    </>
  );
}
