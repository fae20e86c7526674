import { markSimulated } from "@dekuper/protocol/internal";
import { useState } from "react";
import { SelectField, TextArea, TextField } from "../../ui/field.tsx";
import { fieldOf, gpuOf, withFields, withGpu } from "../draft/edit.ts";
import type { Field } from "../draft/fields.ts";
import { gpuModelsOf } from "../gpus/models.ts";
import { useNodes, usePaymentToken } from "../market/market-queries.ts";
import type { DraftEditorProps } from "./use-draft.ts";

/** Renders a form control for each of the given task file fields. */
export function Fields({
  fields,
  ...editing
}: DraftEditorProps & { fields: Readonly<Record<string, Field>> }) {
  return Object.entries(fields).map(([path, field]) => (
    <FieldControl key={path} path={path} {...field} {...editing} />
  ));
}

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

function FieldControl({
  path,
  codec,
  options,
  placeholder,
  label,
  hint,
  draft,
  onChange,
  problems,
}: DraftEditorProps & Field & { path: string }) {
  const token = usePaymentToken();
  const value = fieldOf(draft, path);
  const typing = useRawInputText(value === undefined ? "" : codec.show(value), (text) =>
    onChange(withFields(draft, { [path]: text.trim() === "" ? undefined : codec.read(text) })),
  );
  const shared = { label, hint, error: problems[path], ...typing };
  if (codec.hasLines) return <TextArea {...shared} placeholder={placeholder} rows={2} />;
  if (options === undefined)
    return (
      <TextField
        {...shared}
        placeholder={placeholder}
        suffix={["budget", "rate"].includes(path) ? token?.symbol : undefined}
      />
    );
  return (
    <SelectField {...shared}>
      {Object.entries(options).map(([option, words]) => (
        <option key={option} value={option}>
          {words}
        </option>
      ))}
    </SelectField>
  );
}

const NO_GPU_OPTION = "none";

/** Controls for the GPU model and the number of GPUs per worker. Choosing a model sets the count to at least one. */
export function GpuFields({ draft, onChange }: DraftEditorProps) {
  const { count, model } = gpuOf(draft);
  const models = gpuModelsOf(useNodes().data ?? [], new Map());
  const offered = models.map(({ wish }) => wish);
  const labelOf = (name: string): string =>
    markSimulated(name, models.find(({ wish }) => wish === name) ?? {});
  const set = (count: number, model: string) => onChange(withGpu(draft, { count, model }));
  const typing = useRawInputText(`${count}`, (text) => /^\d{1,3}$/.test(text) && set(Number(text), model));
  return (
    <>
      <SelectField
        label="GPU"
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
      <TextField label="GPUs per worker" type="number" min={0} {...typing} />
    </>
  );
}
