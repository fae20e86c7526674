import { isClassifier, RECIPE_RESULT, type RecipeReport, usageOf } from "@dekuper/tune/recipes";
import { useMutation } from "@tanstack/react-query";
import dynamic from "next/dynamic";
import Router from "next/router";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { CopyButton } from "../../ui/copy.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { EXAMPLES } from "../draft/examples.ts";
import { saveImportedDraft } from "../draft/kept-drafts.ts";
import { withEarlierRun } from "../draft/recipe.ts";
import styles from "../recipe/recipe.module.css";
import type { RunSectionProps } from "../watch/run-view.ts";
import { useTunedRun } from "./use-follow-up.ts";

const PredictForm = dynamic(async () => (await import("./predict-form.tsx")).PredictForm);
const ExportForm = dynamic(async () => (await import("./export-form.tsx")).ExportForm);

/** The ways on from a tuned model: a run that predicts, exports or trains it further, and the Python that loads it. */
export function ModelUses({ kind, bits, ...shown }: RunSectionProps & Pick<RecipeReport, "kind" | "bits">) {
  const { data: tuned, error, refetch } = useTunedRun(shown);
  const [opened, setOpened] = useState<"predict" | "export">();
  const close = (): void => setOpened(undefined);
  const training = useMutation({
    mutationFn: async () => {
      const { id, name } = shown.run;
      await saveImportedDraft(withEarlierRun(EXAMPLES["Fine-tune"], { id, name }));
      await Router.push("/submit");
    },
  });
  const titles = {
    predict: isClassifier({ kind }) ? "Label a new file" : "Answer a new file",
    export: "Export the model",
  };
  const Form = opened === "export" ? ExportForm : PredictForm;
  const usage = usageOf(kind, RECIPE_RESULT.model, { system: tuned?.system, bits });
  return (
    <>
      <h3>Use the model</h3>
      {!shown.view.isDeleted && (
        <div className="row">
          <Button onClick={() => setOpened("predict")}>{titles.predict}</Button>
          {!isClassifier({ kind }) && <Button onClick={() => setOpened("export")}>{titles.export}</Button>}
          <Button onClick={() => training.mutate()}>Train it on more data</Button>
        </div>
      )}
      {training.error && <ErrorNotice error={training.error} />}
      <div className="row spread">
        <p className="muted">To load it yourself, download the result, and run this Python in its folder.</p>
        <CopyButton label="Copy" text={() => usage} />
      </div>
      <pre className={styles.code}>{usage}</pre>
      {opened && (
        <Dialog open title={titles[opened]} onClose={close}>
          {tuned ? (
            <Form tuned={tuned} onPlaced={close} />
          ) : error ? (
            <ErrorNotice error={error} onRetry={() => void refetch()} />
          ) : (
            <Skeleton height="8rem" />
          )}
        </Dialog>
      )}
    </>
  );
}
