/** What the user has chosen in the data panel. It is stored with the draft, so it has column names, and no cells except in a condition. */
import type { CheckedData, DataOptions, Question } from "@dekuper/tune/data";
import type { ParameterName } from "@dekuper/tune/recipes";
import type { Draft } from "../draft/draft.ts";

type Columns = CheckedData["columns"];
export type Role = keyof Columns;

export const GOALS = {
  classify: { title: "Label texts", kind: "labelled-text", needs: ["text", "label"], allows: [] },
  answer: {
    title: "Answer prompts",
    kind: "chat",
    needs: ["prompt", "answer"],
    allows: ["system", "context"],
  },
  chat: { title: "Hold conversations", kind: "chat", needs: ["messages"], allows: ["system"] },
  write: { title: "Continue texts", kind: "text", needs: ["text"], allows: [] },
  see: { title: "Label images", kind: "labelled-images", needs: ["image", "label"], allows: [] },
} as const;
export type Goal = keyof typeof GOALS;

export type Choices = {
  readonly goal?: Goal | undefined;
  readonly skipsBadRows?: boolean | undefined;
  readonly model?: string | undefined;
  /** The questions about rows to which the answer is to train on them as they are. */
  readonly declined?: readonly Question["about"][] | undefined;
} & Omit<ReadOptions, "kinds"> & { readonly [Name in ParameterName]?: string | undefined };

export interface ChoiceProps {
  readonly choices: Choices;
  readonly choose: (update: (choices: Choices) => Choices) => void;
}

export type ReadOptions = Pick<
  DataOptions,
  | "columns"
  | "kinds"
  | "encoding"
  | "format"
  | "sheet"
  | "ignore"
  | "where"
  | "combinesLabels"
  | "mergesLabels"
>;

/** A goal that only a newer app knows resets the choices. The SDK validates the rest. */
export function choicesOf({ recipe }: Draft): Choices {
  const choices: Choices = recipe?.choices ?? {};
  return choices.goal === undefined || Object.hasOwn(GOALS, choices.goal) ? choices : {};
}

export function readOptionsOf(choices: Choices): ReadOptions {
  const { goal, columns, encoding, format, sheet, ignore, where, combinesLabels, mergesLabels } = choices;
  return {
    kinds: goal && [GOALS[goal].kind],
    columns,
    encoding,
    format,
    sheet,
    ignore,
    where,
    combinesLabels,
    mergesLabels,
  };
}

export const goalOf = ({ columns }: Pick<CheckedData, "columns">): Goal | undefined =>
  (Object.keys(GOALS) as Goal[]).find((goal) => GOALS[goal].needs.every((role) => role in columns));

/** Another goal has other roles, models and parameters. */
export const withGoal = ({ encoding, format, sheet }: Choices, goal: Goal): Choices => ({
  encoding,
  format,
  sheet,
  goal,
});

export const openQuestions = (questions: readonly Question[], { declined = [] }: Choices): Question[] =>
  questions.filter(({ about }) => !declined.includes(about));

/** Answers a question by going on without its remedy. */
export const withDeclined = (choices: Choices, { about, columns }: Question): Choices =>
  columns.length > 0
    ? { ...choices, ignore: [...(choices.ignore ?? []), ...columns] }
    : { ...choices, declined: [...(choices.declined ?? []), about] };

/** Other columns make other rows, which may be bad or doubtful in other ways. */
const NO_CONSENT = { skipsBadRows: false, declined: undefined } as const;

/** Answers a question of the data check with its remedy. */
export function withRemedy(choices: Choices, data: CheckedData, { remedy }: Question): Choices {
  if (remedy?.where) return { ...choices, where: remedy.where };
  if (remedy?.mergesLabels) return { ...choices, mergesLabels: true };
  return { ...choices, goal: goalOf(data), columns: { ...data.columns, ...remedy?.columns }, ...NO_CONSENT };
}

/** Gives a column a role. If it had another, the two columns swap. */
export function withRole(choices: Choices, role: Role, column: string | undefined): Choices {
  const { columns = {} } = choices;
  const swapped = Object.entries(columns).map(([other, name]) => [
    other,
    name && name === column ? columns[role] : name,
  ]);
  return { ...choices, columns: { ...Object.fromEntries(swapped), [role]: column }, ...NO_CONSENT };
}
