import { type CheckedData, excerpt } from "@dekuper/client/internal";
import { SelectField } from "../../ui/field.tsx";
import { type ChoiceProps, GOALS, type Goal, goalOf, type Role, withGoal, withRole } from "./choices.ts";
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

/** Shows which column plays which role, and lets the user change that. */
export function ColumnRoles({
  names,
  data,
  choices,
  choose,
}: ChoiceProps & { names: readonly string[]; data: CheckedData | undefined }) {
  const goal = choices.goal ?? (data && goalOf(data)) ?? "classify";
  const columns = data?.columns ?? choices.columns ?? {};
  const { needs, allows } = GOALS[goal];
  const options = [...new Set(names)].filter(Boolean).sort();
  const select = (role: Role, isOptional: boolean) => (
    <SelectField
      key={role}
      label={ROLE_LABELS[role]}
      value={columns[role] ?? ""}
      onChange={({ target: { value } }) =>
        choose((now) => withRole({ ...now, goal, columns }, role, value || undefined))
      }
    >
      <option value="" disabled={!isOptional}>
        {isOptional ? "Automatic" : "Choose"}
      </option>
      {options.map((name) => (
        <option key={name} value={name}>
          {excerpt(name)}
        </option>
      ))}
    </SelectField>
  );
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
