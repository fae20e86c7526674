/** What the user has chosen in the data panel. It is stored with the draft, so it has column names but no cells. */
import type { CheckedData, DataOptions, ParameterName } from "@dekuper/client/internal";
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
} as const;
export type Goal = keyof typeof GOALS;

export type Choices = {
  readonly goal?: Goal | undefined;
  readonly columns?: Columns | undefined;
  readonly encoding?: string | undefined;
  readonly skipsBadRows?: boolean | undefined;
  readonly model?: string | undefined;
} & { readonly [Name in ParameterName]?: string | undefined };

export interface ChoiceProps {
  readonly choices: Choices;
  readonly choose: (update: (choices: Choices) => Choices) => void;
}

export type ReadOptions = Pick<DataOptions, "columns" | "kinds" | "encoding">;

/** A goal that only a newer app knows resets the choices. The SDK validates the rest. */
export function choicesOf({ recipe }: Draft): Choices {
  const choices: Choices = recipe?.choices ?? {};
  return choices.goal === undefined || Object.hasOwn(GOALS, choices.goal) ? choices : {};
}

export const readOptionsOf = ({ goal, columns, encoding }: Choices): ReadOptions => ({
  kinds: goal && [GOALS[goal].kind],
  columns,
  encoding,
});

export const goalOf = ({ columns }: Pick<CheckedData, "columns">): Goal | undefined =>
  (Object.keys(GOALS) as Goal[]).find((goal) => GOALS[goal].needs.every((role) => role in columns));

/** Another goal has other roles, models and parameters. */
export const withGoal = ({ encoding }: Choices, goal: Goal): Choices => ({ encoding, goal });

/** Gives a column a role. If it had another, the two columns swap. Other rows may be bad now, so skipping needs new consent. */
export function withRole(choices: Choices, role: Role, column: string | undefined): Choices {
  const { columns = {} } = choices;
  const swapped = Object.entries(columns).map(([other, name]) => [
    other,
    name && name === column ? columns[role] : name,
  ]);
  return { ...choices, columns: { ...Object.fromEntries(swapped), [role]: column }, skipsBadRows: false };
}
