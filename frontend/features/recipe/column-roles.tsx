import { type Candidate, type CheckedData, isTemplate } from "@dekuper/tune/data";
import { SelectField } from "../../ui/field.tsx";
import { type ChoiceProps, GOALS, type Goal, goalOf, type Role, withGoal, withRole } from "./choices.ts";
import { SettledField } from "./data-reading.tsx";
import { titleOf } from "./reading-fields.tsx";
import styles from "./recipe.module.css";

const ROLE_LABELS: Readonly<Record<Role, string>> = {
  text: "Text column",
  label: "Label column",
  prompt: "Prompt column",
  answer: "Answer column",
  messages: "Messages column",
  system: "System prompt column",
  context: "Context column",
  image: "Image column",
};

const COMBINABLE: readonly Role[] = ["text", "prompt", "answer", "system"];

/** Shows which column plays which role, and lets the user change that. */
export function ColumnRoles({
  names,
  candidates = [],
  data,
  choices,
  choose,
}: ChoiceProps & {
  names: readonly string[];
  candidates: readonly Candidate[] | undefined;
  data: CheckedData | undefined;
}) {
  const goal = choices.goal ?? (data && goalOf(data)) ?? "classify";
  const columns = data?.columns ?? choices.columns ?? {};
  const { needs, allows } = GOALS[goal];
  const options = [...new Set(names)].filter(Boolean).sort();
  const set = (role: Role, column: string): void =>
    choose((now) => withRole({ ...now, goal, columns }, role, column || undefined));
  const select = (role: Role, isOptional: boolean) => {
    const column = columns[role] ?? "";
    // A template stays editable while a mistake in it keeps the data from being read.
    if (isTemplate(column) && !names.includes(column))
      return (
        <SettledField
          key={role + column}
          label={ROLE_LABELS[role].replace("column", "template")}
          hint="Write a column as {name}, and a line break as \n."
          value={column}
          onSettle={(text) => set(role, text)}
        />
      );
    return (
      <SelectField
        key={role}
        label={ROLE_LABELS[role]}
        value={column}
        onChange={({ target }) => set(role, target.value)}
      >
        <option value="" disabled={!isOptional}>
          {isOptional ? "Automatic" : "Choose"}
        </option>
        {[...new Set([...options, column])].filter(Boolean).map((name) => (
          <option key={name} value={name}>
            {titleOf(candidates.find((one) => one.name === name) ?? { name, values: [] })}
          </option>
        ))}
        {COMBINABLE.includes(role) && options.length > needs.length && (
          <option value={`{${column || options[0]}}`}>Several columns…</option>
        )}
      </SelectField>
    );
  };
  return (
    <div className={styles.fields}>
      <SelectField
        label="The model should"
        value={goal}
        onChange={({ target: { value } }) => choose((now) => withGoal(now, value as Goal))}
      >
        {Object.entries(GOALS).map(([name, { title }]) => (
          <option key={name} value={name}>
            {title}
          </option>
        ))}
      </SelectField>
      {needs.map((role) => select(role, false))}
      {options.length > needs.length && allows.map((role) => select(role, true))}
    </div>
  );
}
