import { type AriaAttributes, type ComponentProps, type ReactNode, useId } from "react";
import styles from "./field.module.css";

interface FieldProps {
  label: string;
  hint?: ReactNode;
  error?: string | undefined;
  /** Shown inside the box at its end, such as a unit. */
  suffix?: string | undefined;
}

/** The label, hint and error around any control, wired up for screen readers. */
function Frame(props: FieldProps & { children: (wiring: AriaAttributes & { id: string }) => ReactNode }) {
  const id = useId();
  const isInvalid = props.error !== undefined;
  const note = isInvalid || props.hint !== undefined ? `${id}-note` : undefined;
  return (
    <div className={styles.field}>
      <label className={styles.label} htmlFor={id}>
        {props.label}
      </label>
      <div className={styles.box} data-invalid={isInvalid}>
        {props.children({ id, "aria-invalid": isInvalid || undefined, "aria-describedby": note })}
        {props.suffix !== undefined && <span className={styles.suffix}>{props.suffix}</span>}
      </div>
      {isInvalid ? (
        <p className={styles.error} id={note} role="alert">
          {props.error}
        </p>
      ) : (
        props.hint !== undefined && (
          <p className={styles.hint} id={note}>
            {props.hint}
          </p>
        )
      )}
    </div>
  );
}

export function TextField({ label, hint, error, suffix, ...input }: FieldProps & ComponentProps<"input">) {
  return (
    <Frame label={label} hint={hint} error={error} suffix={suffix}>
      {(wiring) => (
        <input autoComplete="off" spellCheck={false} {...input} {...wiring} className={styles.input} />
      )}
    </Frame>
  );
}

export function TextArea({ label, hint, error, ...input }: FieldProps & ComponentProps<"textarea">) {
  return (
    <Frame label={label} hint={hint} error={error}>
      {(wiring) => (
        <textarea
          spellCheck={false}
          autoCapitalize="off"
          {...input}
          {...wiring}
          className={styles.textarea}
        />
      )}
    </Frame>
  );
}

export function SelectField({ label, hint, error, ...select }: FieldProps & ComponentProps<"select">) {
  return (
    <Frame label={label} hint={hint} error={error}>
      {(wiring) => <select {...select} {...wiring} className={styles.input} />}
    </Frame>
  );
}

/** A search box, whose label is its placeholder. */
export function SearchField({ label, ...input }: { label: string } & ComponentProps<"input">) {
  return <input type="search" aria-label={label} placeholder={label} {...input} className={styles.search} />;
}
