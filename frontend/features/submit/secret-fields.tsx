import { isVariableName, type TaskFile } from "@dekuper/protocol";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { TextField } from "../../ui/field.tsx";
import { isFormEditable } from "../draft/edit.ts";
import { secretNamesOfDraft, withSecretNames } from "../draft/secrets.ts";
import { useKey } from "../key/key-provider.tsx";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";

/** Inputs for secrets, which are the variables that the task file lists without a value. */
export function SecretFields({ draft, onChange, file }: DraftEditorProps & { file: TaskFile | undefined }) {
  const { key } = useKey();
  const [name, setName] = useState("");
  const names = secretNamesOfDraft(draft, file);
  const canAdd = isFormEditable(draft) && isVariableName(name);
  const add = () => {
    onChange(withSecretNames(draft, [name]));
    setName("");
  };
  return (
    <div className="stack">
      <div className={styles.adder}>
        <TextField
          label="Secrets"
          placeholder="A name, such as HF_TOKEN"
          hint={key ? "Stored in this browser, encrypted with your key" : "Not stored until you sign in"}
          value={name}
          onChange={({ target }) => setName(target.value.trim())}
          onKeyDown={(event) => event.key === "Enter" && canAdd && add()}
        />
        <Button aria-label="Add the secret" disabled={!canAdd} onClick={add}>
          Add
        </Button>
      </div>
      {names.map((secret) => (
        <TextField
          key={secret}
          label={secret}
          name={`secret.${secret}`}
          type="password"
          value={Object.hasOwn(draft.secrets, secret) ? draft.secrets[secret] : ""}
          onChange={({ target }) =>
            onChange({ ...draft, secrets: { ...draft.secrets, [secret]: target.value } })
          }
        />
      ))}
    </div>
  );
}
