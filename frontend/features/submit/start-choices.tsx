import { useId } from "react";
import { Choices } from "../../ui/choices.tsx";
import { isStart, STARTS } from "../draft/examples.ts";
import { type DraftName, draftNames } from "../draft/kept-drafts.ts";
import styles from "./start-choices.module.css";

interface Props {
  readonly value: DraftName;
  readonly onChange: (name: DraftName) => void;
}

/** The ways to start a run. Each retains its own draft. */
export function StartChoices({ value, onChange }: Props) {
  const id = useId();
  const start = value.replace(/ \d+$/, ""); // a second tab's copy has a number
  return (
    <fieldset className={styles.starts}>
      <legend className="visually-hidden">Start from</legend>
      {Object.entries(STARTS).map(([name, { title, about }]) => (
        <label key={name}>
          <input
            type="radio"
            name={id}
            aria-label={title}
            aria-describedby={id + name}
            checked={name === start}
            onChange={() => onChange(name)}
            // A checked radio reports no change, but it is the way back from the copy.
            onClick={() => name === start && name !== value && onChange(name)}
          />
          <strong>{title}</strong>
          <span className="muted" id={id + name}>
            {about}
          </span>
        </label>
      ))}
    </fieldset>
  );
}

/** The drafts from links, earlier runs, other tabs and earlier releases. */
export function OtherDrafts(props: Props) {
  const names = draftNames().filter((name) => !isStart(name));
  if (names.length === 0) return null;
  return (
    <div className="row">
      <span className="muted" aria-hidden="true">
        Other drafts
      </span>
      <Choices
        label="Other drafts"
        options={Object.fromEntries(
          names.map((name) => [name, name.replace(/^Opened/, "From a link or run")]),
        )}
        {...props}
      />
    </div>
  );
}
