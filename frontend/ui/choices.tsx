import { useId } from "react";
import styles from "./choices.module.css";

/** One of a few, side by side: the browser's own radio buttons. `options` has a label for each value. */
export function Choices<Value extends string>(props: {
  label: string;
  options: Readonly<Partial<Record<Value, string>>>;
  value: Value;
  onChange: (value: Value) => void;
}) {
  const name = useId();
  return (
    <fieldset className={styles.choices}>
      <legend className="visually-hidden">{props.label}</legend>
      {(Object.keys(props.options) as Value[]).map((value) => (
        <label key={value}>
          <input
            type="radio"
            name={name}
            checked={value === props.value}
            onChange={() => props.onChange(value)}
          />
          {props.options[value]}
        </label>
      ))}
    </fieldset>
  );
}
