import type { Address } from "viem";
import { SelectField, TextField } from "../../ui/field.tsx";
import { listFieldOf } from "../draft/edit.ts";
import { ProviderOptions } from "../market/provider-options.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { useUserTrust } from "../trust/use-trust.ts";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";

/** The switch for a managed run, and the choice of the provider that is trusted with its controller. */
export function ManagedFields({ draft, onChange, problems }: DraftEditorProps) {
  const { managed } = draft;
  const { added = [], listed = [] } = useUserTrust().settings ?? {};
  const named = draft.isPreselected ? [] : listFieldOf(draft, "only");
  const hasTrusted = [...added, ...listed, ...named].length > 0;
  // A lab has no managed runs, but an imported draft must still be able to turn this off.
  if (useNetwork().lab !== undefined && managed === undefined) return null;
  return (
    <div>
      <label className={styles.switch}>
        <input
          type="checkbox"
          checked={managed !== undefined}
          onChange={({ target }) => onChange({ ...draft, managed: target.checked ? {} : undefined })}
        />
        <span>
          Managed: my computer can be off
          <span className="muted">
            A small controller waits for a GPU and replaces a lost provider. It is billed on top of the
            budget.
          </span>
        </span>
      </label>
      {managed && (
        <div className={styles.pairs}>
          <SelectField
            label="Controller's provider"
            hint="It could take the budget, and read the run's data"
            value={managed.controller ?? ""}
            onChange={({ target: { value } }) =>
              onChange({
                ...draft,
                managed: { ...managed, controller: value ? (value as Address) : undefined },
              })
            }
          >
            <option value="">
              {hasTrusted ? "Any of the allowed providers" : "Choose one that you trust"}
            </option>
            <ProviderOptions />
          </SelectField>
          <TextField
            label="Controller's disk"
            placeholder="Default"
            hint="As --controller-disk: two checkpoints, such as 200Gi"
            value={managed.disk ?? ""}
            error={problems.controllerDisk}
            onChange={({ target }) => onChange({ ...draft, managed: { ...managed, disk: target.value } })}
          />
        </div>
      )}
    </div>
  );
}
