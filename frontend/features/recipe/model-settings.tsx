import { isDekuperError } from "@dekuper/protocol";
import {
  PARAMETER_NAMES,
  type ParameterName,
  RECIPE_PARAMETERS,
  recipeFor,
  type StartModel,
} from "@dekuper/tune/recipes";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { Notice } from "../../ui/notice.tsx";
import type { RecipePanelProps } from "../draft/recipe.ts";
import type { CheckedRows } from "./check-files.ts";
import type { ChoiceProps } from "./choices.ts";
import { DataPreview } from "./data-preview.tsx";
import { DataQuestions } from "./data-questions.tsx";
import { ModelChoices } from "./model-choices.tsx";
import styles from "./recipe.module.css";
import { useRecipeTask } from "./use-recipe-task.ts";

const capitalized = (text: string): string => text.replace(/^./, (first) => first.toUpperCase());

/** The rows as the model will read them, that model, and the recipe's parameters. An empty field shows its default. */
export function ModelSettings({
  rows,
  start,
  choices,
  choose,
  ...panel
}: RecipePanelProps & ChoiceProps & { rows: CheckedRows; start: StartModel | undefined }) {
  const { plan, conflicts, questions, error, retry } = useRecipeTask(panel, rows, start);
  const recipe = recipeFor(rows.data.kind, rows.data.language);
  const names = PARAMETER_NAMES.filter((name) => name in recipe.defaults);
  // The draft changes asynchronously, which would move the caret.
  const [typed, setTyped] = useState(choices);
  const [startsOpen] = useState(names.some((name) => choices[name]));
  const set = (name: ParameterName | "model", text: string): void => {
    setTyped({ ...typed, [name]: text });
    choose((now) => ({ ...now, [name]: text }));
  };
  const field = isDekuperError(error) && !error.retryable ? error.details.field : undefined;
  // An earlier run's model has no field that could show its fault.
  const wrongField = start && field === "model" ? undefined : field;
  const hasLookupFailed = isDekuperError(error) && error.details.field === "model";
  const control = (name: ParameterName | "model") => ({
    value: typed[name] ?? "",
    error: wrongField === name ? error?.message : undefined,
    onChange: ({ target }: { target: { value: string } }) => set(name, target.value),
  });
  const size = plan?.model.weights.toLocaleString("en", { notation: "compact" });
  const why = plan?.isSmallDefault
    ? " The default is small, because this run has no real GPU for a larger one."
    : "";
  const modelFields = (
    <>
      <TextField
        label="Base model"
        placeholder={plan?.model.id}
        hint={
          plan
            ? `Any name from Hugging Face. This model has ${size} parameters.${why}`
            : "A model's name on Hugging Face."
        }
        {...control("model")}
      />
      <ModelChoices
        recipe={recipe.name}
        chosen={typed.model || plan?.model.id}
        onChoose={(model) => set("model", model)}
      />
      {hasLookupFailed && (typed.model || wrongField === undefined) && (
        <div>
          {/* If even the default needs an answer from the Hub, the small model does not. */}
          <Button size="small" onClick={() => set("model", typed.model ? "" : recipe.models.small)}>
            {typed.model ? "Use the default model" : "Use the small default model"}
          </Button>
        </div>
      )}
    </>
  );
  return (
    <>
      <DataPreview {...rows} lengthLimit={plan?.lengthLimit} />
      <div className={styles.part}>
        <DataQuestions
          questions={questions}
          choose={choose}
          onRemedy={({ remedy }) =>
            remedy?.model ? set("model", remedy.model) : set("maxLength", String(remedy?.maxLength))
          }
        />
        {start === undefined && modelFields}
        {error && wrongField === undefined && <ErrorNotice error={error} onRetry={retry} />}
        {plan?.warnings.map((warning) => (
          <Notice key={warning} tone="warning">
            {warning}
          </Notice>
        ))}
        <details open={startsOpen}>
          <summary>Training settings</summary>
          <div className={styles.fields}>
            {names.map((name) => (
              <TextField
                key={name}
                label={capitalized(RECIPE_PARAMETERS[name].title)}
                hint={capitalized(RECIPE_PARAMETERS[name].about)}
                inputMode={RECIPE_PARAMETERS[name].type === "integer" ? "numeric" : "text"}
                placeholder={plan?.parameters[name]?.toString()}
                {...control(name)}
              />
            ))}
          </div>
        </details>
        {conflicts.length > 0 && (
          <Notice tone="bad" alert>
            <div className="row spread">
              <p>
                The run cannot be resumed after a change of its {new Intl.ListFormat("en").format(conflicts)}.
              </p>
              <Button
                size="small"
                onClick={() => void panel.change((now) => ({ ...now, resume: undefined }))}
              >
                Start from the base model
              </Button>
            </div>
          </Notice>
        )}
      </div>
    </>
  );
}
