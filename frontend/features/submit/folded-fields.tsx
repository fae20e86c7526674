import type { TaskFile } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { TextField } from "../../ui/field.tsx";
import { fieldOf, isFormEditable } from "../draft/edit.ts";
import { FIELD_GROUPS, type Field, summarizeField } from "../draft/fields.ts";
import { secretNamesOfDraft } from "../draft/secrets.ts";
import { Fields } from "./form-fields.tsx";
import { SecretFields } from "./secret-fields.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";

const SECRETS_GROUP_TITLE: keyof typeof FIELD_GROUPS = "Variables, secrets and sweep";

/** The advanced fields, in collapsible groups. Each group's title shows the values that are set, and errors expand it. */
export function AdvancedFields({ file, ...editing }: DraftEditorProps & { file: TaskFile | undefined }) {
  const { draft, onChange, problems } = editing;
  const isForm = isFormEditable(draft);
  const groups = Object.entries<Readonly<Record<string, Field>>>(FIELD_GROUPS).map(([title, all]) => {
    const fields = isForm ? all : {};
    // Leave out the GPUs, which the panel next to the Run button already shows.
    const set = Object.entries(fields).flatMap(([path, field]) =>
      path === "resources.gpu" || fieldOf(draft, path) === undefined
        ? []
        : summarizeField(field, fieldOf(draft, path)),
    );
    const hasProblem = Object.keys(problems).some((path) => path in fields);
    if (title !== SECRETS_GROUP_TITLE)
      return (
        isForm && (
          <CollapsibleGroup key={title} title={title} set={set} mustOpen={hasProblem}>
            <Fields fields={fields} {...editing} />
          </CollapsibleGroup>
        )
      );
    const lacksSecret = secretNamesOfDraft(draft, file).some((name) => !draft.secrets[name]);
    return (
      <CollapsibleGroup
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
      </CollapsibleGroup>
    );
  });
  return <div className={styles.groups}>{groups}</div>;
}

function CollapsibleGroup(props: {
  title: string;
  set: readonly string[];
  mustOpen: boolean;
  children: ReactNode;
}) {
  return (
    <details
      ref={(details) => {
        if (details && props.mustOpen) details.open = true;
      }}
    >
      <summary>
        {props.title} {props.set.length > 0 && <span className="muted">{props.set.join(" · ")}</span>}
      </summary>
      <div className={styles.pairs}>{props.children}</div>
    </details>
  );
}
