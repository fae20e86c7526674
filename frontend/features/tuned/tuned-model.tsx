/** A recipe's result. A provider wrote its files, so they are shown as plain text, and the code to copy is the app's own. */
import { RECIPE_RESULT, type RecipeReport, type RecipeSample, VERDICTS } from "@dekuper/tune/recipes";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Skeleton } from "../../ui/page.tsx";
import styles from "../recipe/recipe.module.css";
import { TextTable } from "../recipe/text-table.tsx";
import type { RunSectionProps } from "../watch/run-view.ts";
import { FollowUpResult } from "./follow-up-result.tsx";
import { ModelUses } from "./model-uses.tsx";
import { Findings, Scores } from "./scores.tsx";
import { useTunedModel } from "./use-tuned-model.ts";

const FIRST_SAMPLES = 4;
const MAX_SAMPLES = 100;

export function TunedModel(shown: RunSectionProps) {
  const { report, samples } = useTunedModel(shown);
  if (report.error) return <ErrorNotice error={report.error} onRetry={() => void report.refetch()} />;
  if (!report.data) return <FollowUpResult {...shown} />;
  const { kind, verdict, scores, rows, damaged, card } = report.data;
  const isClassifier = kind.startsWith("labelled");
  return (
    <section aria-label="Model" className={styles.result} data-verdict={verdict}>
      <Card className={styles.sections}>
        <div className="stack">
          <div className={styles.heading}>
            <h2>{VERDICTS[verdict]}</h2>
            <p className="muted">{describeRows(rows)}</p>
          </div>
          {verdict !== "improved" && (
            <Notice tone="warning">
              Read the sample answers, then try more rows, more epochs or another model.
            </Notice>
          )}
          {damaged !== undefined && (
            <Notice tone="warning">
              {counted(damaged, "image")} could not be decoded. The private files have the list, in{" "}
              <code>{RECIPE_RESULT.damaged}</code>.
            </Notice>
          )}
          <Scores scores={scores} isClassifier={isClassifier} />
          <Findings report={report.data} />
        </div>
        <div className={styles.part}>
          <div className="row spread">
            <h3>Sample answers</h3>
            <p className="muted">They quote your data, so the result and its receipt leave them out.</p>
          </div>
          {samples.data ? (
            <Samples samples={samples.data.slice(0, MAX_SAMPLES)} isClassifier={isClassifier} />
          ) : samples.error ? (
            <ErrorNotice error={samples.error} onRetry={() => void samples.refetch()} />
          ) : (
            <Skeleton height="10rem" />
          )}
        </div>
        <div className={styles.part}>
          <ModelUses {...shown} kind={kind} bits={report.data.bits} />
          <details>
            <summary>Model card</summary>
            <pre className={styles.code}>{card}</pre>
          </details>
        </div>
      </Card>
    </section>
  );
}

function describeRows({ trained, heldOut, truncated, skipped }: RecipeReport["rows"]): string {
  const others = Object.entries({ "held out": heldOut, truncated, skipped });
  return `${counted(trained, "row")} trained on, ${others.map(([what, count]) => `${count.toLocaleString("en")} ${what}`).join(", ")}`;
}

function Samples({ samples, isClassifier }: { samples: readonly RecipeSample[]; isClassifier: boolean }) {
  const [showsAll, setShowsAll] = useState(false);
  if (samples.length === 0) return <p className="muted">The samples are no longer available.</p>;
  return (
    <>
      <TextTable
        label="Sample answers"
        titles={["Input", "Expected", "Before", "After"]}
        hasLabels={isClassifier}
        rows={samples
          .slice(0, showsAll ? undefined : FIRST_SAMPLES)
          .map(({ input, expected, before, after }) => [
            input,
            expected,
            ...[before, after].map((answer) => (isClassifier ? marked(answer, answer === expected) : answer)),
          ])}
      />
      {samples.length > FIRST_SAMPLES && (
        <div>
          <Button size="small" onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? "Show fewer" : `Show all ${samples.length}`}
          </Button>
        </div>
      )}
    </>
  );
}

const marked = (label: string, isCorrect: boolean) => (
  <>
    <span
      className={styles.mark}
      data-correct={isCorrect}
      role="img"
      aria-label={isCorrect ? "correct" : "wrong"}
    />
    {label}
  </>
);
