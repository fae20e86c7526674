import type { Address } from "viem";
import { SelectField, TextField } from "../../ui/field.tsx";
import { fieldOf, listFieldOf, withFields } from "../draft/edit.ts";
import { usePaymentToken } from "../market/market-queries.ts";
import { ProviderOptions } from "../market/provider-options.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import { useUserTrust } from "../trust/use-trust.ts";
import { suggestBudget } from "./amounts.ts";
import styles from "./submit.module.css";
import type { DraftEditorProps } from "./use-draft.ts";
import type { Plan } from "./use-plan.ts";

type Props = DraftEditorProps & { plan: Plan };

/** The two options that a task file cannot hold. They stay folded unless the draft uses one. */
export function LaunchOptions(props: Props) {
  const { draft, onChange, problems } = props;
  return (
    <details
      className={styles.options}
      ref={(details) => {
        if (details && (draft.managed || draft.sweep)) details.open = true;
      }}
    >
      <summary>More ways to run</summary>
      <div className="stack">
        <ManagedFields {...props} />
        <TextField
          label="Sweep"
          name="sweep"
          placeholder="One run"
          hint="A run for each combination of values: LR=1e-3,1e-4 SEED=1..3"
          value={draft.sweep ?? ""}
          error={problems.sweep}
          onChange={({ target }) => onChange({ ...draft, sweep: target.value })}
        />
        <OnlyFailedSwitch {...props} />
      </div>
    </details>
  );
}

/** Appears once a sweep has successes that a change of its code would run again. */
function OnlyFailedSwitch({ draft, onChange, plan: { task } }: Props) {
  const isOffered = draft.onlyFailed || task?.repeat?.trials.some(({ canKeep }) => canKeep);
  if (!draft.sweep || !isOffered) return null;
  return (
    <label className={styles.switch}>
      <input
        type="checkbox"
        name="onlyFailed"
        checked={draft.onlyFailed === true}
        onChange={({ target }) => onChange({ ...draft, onlyFailed: target.checked })}
      />
      <span>
        Run only the trials that have not succeeded
        <span className="muted">The others stay in the sweep, with the code that they had.</span>
      </span>
    </label>
  );
}

/** The switch for a managed run, and the choice of the provider that is trusted with its controller. */
function ManagedFields({ draft, onChange, problems, plan: { task, ratePerHour } }: Props) {
  const token = usePaymentToken();
  const { managed } = draft;
  const { added = [], listed = [] } = useUserTrust().settings ?? {};
  const named = draft.isPreselected ? [] : listFieldOf(draft, "only");
  const hasTrusted = [...added, ...listed, ...named].length > 0;
  const turnOn = (): void => {
    const suggested = token && task && ratePerHour && suggestBudget(task.spec, ratePerHour, token);
    const isMissing = suggested && fieldOf(draft, "budget") === undefined;
    onChange({ ...(isMissing ? withFields(draft, { budget: suggested }) : draft), managed: {} });
  };
  // In a lab, only the command and the SDK launch managed runs, but an imported draft must still be able to turn this off.
  if (useNetwork().lab !== undefined && managed === undefined) return null;
  return (
    <div className="stack">
      <label className={styles.switch}>
        <input
          type="checkbox"
          name="managed"
          checked={managed !== undefined}
          onChange={({ target }) => (target.checked ? turnOn() : onChange({ ...draft, managed: undefined }))}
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
            name="controller"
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
            name="controllerDisk"
            placeholder="Default"
            hint="Room for two checkpoints, such as 200Gi"
            value={managed.disk ?? ""}
            error={problems.controllerDisk}
            onChange={({ target }) => onChange({ ...draft, managed: { ...managed, disk: target.value } })}
          />
        </div>
      )}
    </div>
  );
}
