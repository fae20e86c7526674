import { type CheckedData, excerpt, type Question } from "@dekuper/tune/data";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { type ChoiceProps, withIgnored, withRemedy } from "./choices.ts";

function answersTo({ about, columns, remedy }: Question): { use: string | undefined; ignore: string } {
  const them = columns.length === 1 ? "it" : "them";
  if (about === "rating")
    return { use: remedy && "Train on the good answers only", ignore: "Train on all answers" };
  if (about === "label") return { use: `Use ${excerpt(columns[0] ?? "")}`, ignore: "Keep the labels" };
  return { use: remedy && `Show ${them} to the model`, ignore: `Leave ${them} out` };
}

/** Asks about the columns that could change a row's meaning. Nothing can be ordered until all have an answer. */
export function DataQuestions({ data, choose }: ChoiceProps & { data: CheckedData }) {
  return data.questions.map((question) => {
    const { use, ignore } = answersTo(question);
    return (
      <Notice key={question.about} tone="warning" alert>
        <p>{question.message}</p>
        <div className="row">
          {use && (
            <Button size="small" onClick={() => choose((now) => withRemedy(now, data, question))}>
              {use}
            </Button>
          )}
          <Button size="small" onClick={() => choose((now) => withIgnored(now, question.columns))}>
            {ignore}
          </Button>
        </div>
      </Notice>
    );
  });
}
