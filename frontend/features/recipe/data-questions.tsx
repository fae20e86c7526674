import { excerpt, type Question } from "@dekuper/tune/data";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type ChoiceProps, withDeclined } from "./choices.ts";
import styles from "./recipe.module.css";

function answersTo({ about, columns, remedy }: Question): { use: string | undefined; decline: string } {
  const them = columns.length === 1 ? "it" : "them";
  switch (about) {
    case "rating":
      return { use: "Train on the good answers only", decline: "Train on all answers" };
    case "label":
      return { use: `Use ${excerpt(columns[0] ?? "")}`, decline: "Keep the labels" };
    case "no-labels":
      return { use: undefined, decline: "Train a language model" };
    case "missing-labels":
      return { use: "Leave those rows out", decline: "Keep it as a label" };
    case "similar-labels":
      return { use: "Make them one label", decline: "Keep them apart" };
    case "conflicting-labels":
      return { use: undefined, decline: "Train on these labels anyway" };
    case "long-rows": {
      const use = remedy?.maxLength
        ? `Read up to ${remedy.maxLength.toLocaleString("en")} tokens`
        : "Use a model that reads more";
      return { use, decline: "Cut them off" };
    }
    default:
      return { use: `Show ${them} to the model`, decline: `Leave ${them} out` };
  }
}

/** Asks about whatever could change a row's meaning. Nothing can be ordered until all questions have an answer. */
export function DataQuestions({
  questions,
  choose,
  onRemedy,
}: Pick<ChoiceProps, "choose"> & { questions: readonly Question[]; onRemedy: (question: Question) => void }) {
  return questions.map((question) => {
    const { use, decline } = answersTo(question);
    return (
      <Notice key={question.about} tone="warning" alert>
        <p className={styles.lines}>{question.message}</p>
        <div className="row">
          {use && question.remedy && (
            <Button size="small" onClick={() => onRemedy(question)}>
              {use}
            </Button>
          )}
          <Button size="small" onClick={() => choose((now) => withDeclined(now, question))}>
            {decline}
          </Button>
          {question.about === "no-labels" && "or add a column of labels, and add the file again."}
          {["conflicting-labels", "missing-labels"].includes(question.about) &&
            "or correct the data and add it again."}
        </div>
      </Notice>
    );
  });
}
