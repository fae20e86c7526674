import { useState } from "react";
import { TextField } from "../../ui/field.tsx";
import type { ChoiceProps } from "./choices.ts";
import { LayoutField } from "./reading-fields.tsx";
import styles from "./recipe.module.css";

/** A text field that reports its value only when the user has finished, because each change checks the data again. */
export function SettledField({
  value,
  onSettle,
  ...field
}: {
  label: string;
  hint: string;
  value: string;
  onSettle: (value: string) => void;
}) {
  const [typed, setTyped] = useState(value);
  const settle = (): void => void (typed !== value && onSettle(typed));
  return (
    <TextField
      {...field}
      value={typed}
      onChange={({ target }) => setTyped(target.value)}
      onBlur={settle}
      onKeyDown={(event) => {
        if (event.key !== "Enter") return;
        event.preventDefault();
        settle();
      }}
    />
  );
}

/** The choices that few files need. Another layout has other columns, so it resets their roles. */
export function ReadingOptions({ choices, choose }: ChoiceProps) {
  const { format, where = "" } = choices;
  return (
    <details className={styles.part} open={Boolean(format || where) || undefined}>
      <summary>How the file is read</summary>
      <div className={styles.fields}>
        <LayoutField
          hasProse
          value={format}
          onChoose={(chosen) => choose(({ encoding, sheet }) => ({ encoding, sheet, format: chosen }))}
        />
        <SettledField
          key={where}
          label="Only rows where"
          hint="Such as label=true or label!=-"
          value={where}
          onSettle={(text) => choose((now) => ({ ...now, where: text.trim() || undefined }))}
        />
      </div>
    </details>
  );
}
