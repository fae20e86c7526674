import type { TaskFile } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { TextField } from "../../ui/field.tsx";
import { fieldOf, hasForm } from "../draft/edit.ts";
import { type Field, GROUPS } from "../draft/fields.ts";
import { secretNamesIn } from "../draft/secrets.ts";
import { Fields } from "./form-fields.tsx";
import { SecretFields } from "./secret-fields.tsx";
import styles from "./submit.module.css";
import type { Editing } from "./use-draft.ts";

const WITH_SECRETS: keyof typeof GROUPS = "Variables, secrets and sweep";

/** The advanced fields, in collapsible groups. Each group's title lists the fields that are set, and errors expand it. */
export function FoldedFields({ file, ...editing }: Editing & { file: TaskFile | undefined }) {
  const { draft, onChange, problems } = editing;
  const isForm = hasForm(draft);
  const groups = Object.entries<Readonly<Record<string, Field>>>(GROUPS).map(([title, all]) => {
    const fields = isForm ? all : {};
    // Leave out the GPUs, which the panel next to the Run button already shows.
    const set = Object.entries(fields).flatMap(([path, { label }]) =>
      path === "resources.gpu" || fieldOf(draft, path) === undefined ? [] : label,
    );
    const hasProblem = Object.keys(problems).some((path) => path in fields);
    if (title !== WITH_SECRETS)
      return (
        isForm && (
          <Group key={title} title={title} set={set} mustOpen={hasProblem}>
            <Fields fields={fields} {...editing} />
          </Group>
        )
      );
    const lacksSecret = secretNamesIn(draft, file).some((name) => !draft.secrets[name]);
    return (
      <Group
        key={title}
        title={title}
        set={draft.sweep ? [...set, "Sweep"] : set}
        mustOpen={hasProblem || lacksSecret || "sweep" in problems}
      >
        <Fields fields={fields} {...editing} />
        <SecretFields file={file} {...editing} />
        <TextField
          label="Sweep"
          placeholder="One run"
          hint="A run for each value of a variable: LR=1e-3,1e-4"
          value={draft.sweep ?? ""}
          error={problems.sweep}
          onChange={({ target }) => onChange({ ...draft, sweep: target.value })}
        />
      </Group>
    );
  });
  return <div className={styles.groups}>{groups}</div>;
}

function Group(props: { title: string; set: readonly string[]; mustOpen: boolean; children: ReactNode }) {
  return (
    <details
      ref={(details) => {
        if (details && props.mustOpen) details.open = true;
      }}
    >
      <summary>
        {props.title} {props.set.length > 0 && <span className="muted">Set: {props.set.join(", ")}</span>}
      </summary>
      <div className={styles.pairs}>{props.children}</div>
    </details>
  );
}
