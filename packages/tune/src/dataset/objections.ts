/** Decides whether checked data may be trained on. */
import { DekuperError, msg, onCommandLine } from "@dekuper/protocol";
import type { CheckedData } from "./check.ts";
import { severalLabelsError, tooManyLabelsError } from "./labels.ts";
import { counted, dataError, describeBadRow, quoted } from "./problems.ts";
import { hintFor } from "./questions.ts";

const MIN_ROWS = 10;

export function describeBadRows({ rows, badRows }: CheckedData): string {
  const more = rows.bad - badRows.length;
  return [...badRows.map(describeBadRow), ...(more > 0 ? [`and ${counted(more, "more row")}`] : [])].join(
    "\n",
  );
}

function unsupportedRowsError(data: CheckedData): DekuperError | undefined {
  const {
    rows,
    unsupportedRows: { "tool-calls": calls, "several-labels": several },
  } = data;
  if (several) return severalLabelsError(`There are lists of labels in ${counted(several, "row")}`);
  if (!calls) return undefined;
  const others = rows.training + rows.heldOut;
  return new DekuperError(
    "DATA_INVALID",
    `There are tool calls in ${counted(calls, "row")}. Training on tool calls is not supported.`,
    {
      details: { fault: "unsupported", task: "tool-calls" },
      hint:
        others < MIN_ROWS
          ? "Write each call as the text of the assistant's answer, or use a training script of your own."
          : msg`You can train on the ${counted(others, "row")} without any${onCommandLine(", with --skip-bad-rows")}.`,
    },
  );
}

/** Returns why the data must not be trained on, if there is a reason. */
export function objectionTo(data: CheckedData, skipsBadRows = false): DekuperError | undefined {
  const { rows, labels } = data;
  const good = rows.training + rows.heldOut;
  const fix = [...new Set(data.badRows.map(({ advice }) => advice ?? "Correct the data"))].join(". ");
  if (rows.bad > 0 && (!skipsBadRows || good === 0))
    return (
      unsupportedRowsError(data) ??
      dataError(
        "bad-rows",
        `${counted(rows.bad, "row")} cannot be used:\n${describeBadRows(data)}`,
        good < MIN_ROWS
          ? `${fix}.`
          : msg`${fix}${onCommandLine(", or train on the other rows with --skip-bad-rows")}.`,
      )
    );
  const question = data.questions.find(({ isBlocking }) => isBlocking);
  if (question)
    return new DekuperError("DATA_INVALID", question.message, {
      details: { fault: "question", about: question.about, columns: JSON.stringify(question.columns) },
      hint: hintFor(question, data.ignoredColumns),
    });
  if (rows.training < MIN_ROWS / 2 && data.overlap > 0)
    return dataError(
      "too-few-rows",
      `${counted(data.overlap, "training row")} are test rows too, which leaves ${rows.training || "none"} to train on.`,
      msg`Test on other rows${onCommandLine(", or leave out --test")}.`,
    );
  const advice = "Add more examples. A few hundred are a good start.";
  if (good < MIN_ROWS)
    return dataError(
      "too-few-rows",
      `The data has ${counted(good, "usable row")}, but training and testing need ${MIN_ROWS}.`,
      advice,
    );
  if (data.ownSplit && rows.training < MIN_ROWS / 2)
    return dataError(
      "too-few-rows",
      `The data has ${counted(rows.heldOut, "test row")}, but only ${counted(rows.training, "row")} to train on.`,
      msg`Add training rows${onCommandLine(", or name a column of splits in --ignore")}.`,
    );
  if (labels[0]?.rows === good)
    return dataError(
      "labels",
      `All rows have the label ${quoted(labels[0].label)}.`,
      "A classifier needs two labels or more. Check the label's column or folders.",
    );
  if (labels.length > good / 2)
    return tooManyLabelsError(`${labels.length} labels in ${counted(good, "row")}`);
  if (rows.heldOut === 0)
    return dataError(
      "too-few-rows",
      "The rows repeat each other so much that none can be held out for the test.",
      advice,
    );
  return undefined;
}
