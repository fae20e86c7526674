import { markSimulated } from "@dekuper/protocol";
import { useState } from "react";
import { SelectField, TextArea, TextField } from "../../ui/field.tsx";
import { fieldOf, gpuOf, isFormEditable, withFields, withGpu } from "../draft/edit.ts";
import { formatFieldValue, parseFieldText } from "../draft/fields.ts";
import { gpuModelsOf } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import type { DraftEditorProps } from "./use-draft.ts";

/** Shows the raw typed text while a control has focus, since a round trip through the task file may reformat partial input. */
function useRawInputText(shown: string, onText: (text: string) => void) {
  const [typed, setTyped] = useState<string>();
  return {
    value: typed ?? shown,
    onBlur: () => setTyped(undefined),
    onChange: ({ target }: { target: { value: string } }) => {
      setTyped(target.value);
      onText(target.value);
    },
  };
}

/** Returns the props that bind a text control to a field of the task file. */
function useTaskField(path: string, { draft, onChange, problems }: DraftEditorProps) {
  const typing = useRawInputText(formatFieldValue(fieldOf(draft, path)), (text) =>
    onChange(withFields(draft, { [path]: parseFieldText(path, text) })),
  );
  return { name: path, error: problems[path], ...typing };
}

export function CommandField(editing: DraftEditorProps) {
  return (
    <TextArea label="Command" placeholder="python3 train.py" rows={2} {...useTaskField("command", editing)} />
  );
}

/** The controls for the GPU, the time limit and the budget. Of these, another tool's task file takes only a time limit. */
export function MachineFields({ isSweep, ...editing }: DraftEditorProps & { isSweep: boolean }) {
  const { draft, onChange } = editing;
  const token = usePaymentToken();
  const duration = useTaskField("resources.duration", editing);
  const budget = useTaskField("budget", editing);
  const isForm = isFormEditable(draft);
  return (
    <>
      {isForm && (
        <>
          <GpuFields {...editing} />
          <TextField label="Stop after" {...duration} />
          <TextField
            label={isSweep ? "Budget per run" : "Budget"}
            placeholder={draft.managed ? "Required" : "None"}
            suffix={token?.symbol}
            {...budget}
          />
        </>
      )}
      {(!isForm || draft.duration) && (
        <TextField
          label="Time limit"
          name="resources.duration"
          hint="Overrides task.yaml"
          value={draft.duration ?? ""}
          onChange={({ target }) => onChange({ ...draft, duration: target.value })}
        />
      )}
    </>
  );
}

const NO_GPU_OPTION = "none";

/** Controls for the GPU model and the number of GPUs per worker. Choosing a model sets the count to at least one. */
function GpuFields({ draft, onChange }: DraftEditorProps) {
  const { count, model } = gpuOf(draft);
  const models = gpuModelsOf(useNodes().data ?? [], new Map());
  const offered = models.map(({ request }) => request);
  const labelOf = (name: string): string =>
    markSimulated(
      name.replace(/^(\d+)GB\+$/, "Any with $1 GB+"),
      models.find(({ request }) => request === name) ?? {},
    );
  const set = (count: number, model: string) => onChange(withGpu(draft, { count, model }));
  const typing = useRawInputText(`${count}`, (text) => /^\d{1,3}$/.test(text) && set(Number(text), model));
  return (
    <>
      <SelectField
        label="GPU"
        name="resources.gpu"
        value={count === 0 ? NO_GPU_OPTION : model}
        onChange={({ target: { value } }) => (value === NO_GPU_OPTION ? set(0, "") : set(count || 1, value))}
      >
        <option value="">Any</option>
        {[...new Set([...offered, model])].filter(Boolean).map((name) => (
          <option key={name} value={name}>
            {labelOf(name)}
          </option>
        ))}
        <option value={NO_GPU_OPTION}>None</option>
      </SelectField>
      <TextField label="GPUs per worker" name="gpuCount" type="number" min={0} {...typing} />
    </>
  );
}
