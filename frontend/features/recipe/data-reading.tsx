import { excerpt, type FileFormat } from "@dekuper/tune/data";
import { useState } from "react";
import { SelectField, TextField } from "../../ui/field.tsx";
import type { ChoiceProps } from "./choices.ts";
import styles from "./recipe.module.css";

const FORMATS: Readonly<Record<FileFormat | "", string>> = {
  "": "Automatic",
  table: "A table with a header",
  headerless: "A table without a header",
  lines: "A text on each line",
  prose: "Prose",
};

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

/** The choices that few files need. Another format or sheet has other columns, so it resets their roles. */
export function ReadingOptions({
  sheets = [],
  choices,
  choose,
}: ChoiceProps & { sheets?: readonly string[] | undefined }) {
  const { format = "", sheet = "", where = "" } = choices;
  const names = [...new Set([...sheets, sheet])].filter(Boolean);
  return (
    <details
      className={styles.part}
      open={Boolean(format || sheet || where) || names.length > 1 || undefined}
    >
      <summary>How the file is read</summary>
      <div className={styles.fields}>
        <SelectField
          label="Layout"
          value={format}
          onChange={({ target: { value } }) =>
            choose(({ encoding, sheet }) => ({ encoding, sheet, format: (value as FileFormat) || undefined }))
          }
        >
          {Object.entries(FORMATS).map(([name, title]) => (
            <option key={name} value={name}>
              {title}
            </option>
          ))}
        </SelectField>
        {(names.length > 1 || sheet) && (
          <SelectField
            label="Sheet"
            value={sheet}
            onChange={({ target: { value } }) => choose(() => ({ sheet: value || undefined }))}
          >
            <option value="">Automatic</option>
            {names.map((name) => (
              <option key={name} value={name}>
                {excerpt(name)}
              </option>
            ))}
          </SelectField>
        )}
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
