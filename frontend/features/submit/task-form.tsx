"use client";

import { isolationClasses, MAX_WORKERS, type Token } from "@dekuper/protocol";
import type { ComponentProps } from "react";
import { SelectField, TextArea, TextField } from "../../ui/field.tsx";
import { Section } from "../../ui/page.tsx";
import { isolationNames } from "../map/isolation-names.ts";
import { useNodes } from "../market/market-queries.ts";
import { FilePicker } from "./file-picker.tsx";
import type { FormProblems, TaskForm } from "./form.ts";
import styles from "./submit.module.css";
import { TemplatePicker } from "./template-picker.tsx";
import type { Draft } from "./use-draft.ts";

interface TaskFormProps {
  readonly draft: Draft;
  readonly problems: FormProblems;
  readonly token: Token | undefined;
  readonly onChange: (draft: Draft) => void;
}

/** Everything that task.yaml holds, in its units. */
export function TaskFormFields({ draft, problems, token, onChange }: TaskFormProps) {
  const { template, forms, files } = draft;
  const form = forms[template];
  const field = (name: keyof TaskForm) => ({
    name,
    value: form[name],
    error: problems[name],
    onChange: (event: { target: { value: string } }) =>
      onChange({ ...draft, forms: { ...forms, [template]: { ...form, [name]: event.target.value } } }),
  });
  return (
    <>
      <Section title="What runs">
        <TemplatePicker value={template} onChange={(template) => onChange({ ...draft, template })} />
        <TextField label="Name" {...field("name")} hint="Lower-case letters, digits and -." />
        {template === "container" && (
          <TextField
            label="Image"
            {...field("image")}
            placeholder="registry.example/name@sha256:…"
            hint="By digest, so that every provider runs the same bytes."
          />
        )}
        <TextArea
          label={template === "pytorch" ? "Program (train.py)" : "Script (sh)"}
          {...field("script")}
          rows={template === "pytorch" ? 14 : 8}
          hint="It starts in /input, beside your files. You get back what it writes there or to /output."
        />
        <FilePicker files={files} onFiles={(files) => onChange({ ...draft, files })} />
      </Section>
      <Section title="Machine">
        <div className={styles.fields}>
          <TextField
            label="Workers"
            {...field("workers")}
            type="number"
            min={1}
            max={MAX_WORKERS}
            hint="Each gets the GPUs, vCPUs and memory below"
          />
          <TextField label="GPUs" {...field("gpus")} type="number" min={0} />
          <GpuModel {...field("gpuModel")} />
          <TextField label="vCPUs" {...field("cpu")} type="number" min={1} />
          <TextField label="Memory" {...field("memory")} hint="Such as 512Mi or 64Gi" />
          <TextField label="Stop after" {...field("duration")} hint="Such as 30m or 6h" />
          <TextField
            label="Never more than"
            {...field("budget")}
            suffix={token?.symbol}
            inputMode="decimal"
            placeholder="Default: only the time limit"
          />
        </div>
        <details className={styles.more}>
          <summary>More options</summary>
          <div className={styles.fields}>
            <TextField label="Storage" {...field("storage")} hint="Such as 10Gi" />
            <TextField label="Largest output" {...field("maxOutput")} hint="Default: the storage" />
            <SelectField label="Isolation, at least" {...field("isolation")}>
              {isolationClasses.map((name) => (
                <option key={name} value={name}>
                  {isolationNames[name]}
                </option>
              ))}
            </SelectField>
            <TextField
              label="Paid ahead"
              {...field("prepaid")}
              hint="Such as 1h. You get the unused part back"
            />
            <TextField
              label="Stop when silent for"
              {...field("idle")}
              placeholder="Never"
              hint="Such as 30m without output in the log"
            />
          </div>
          <TextField
            label="Internet"
            {...field("network")}
            placeholder="Nothing"
            hint="Host names, or sets such as huggingface and github. * allows all"
          />
          <TextArea
            label="Environment"
            {...field("env")}
            rows={3}
            placeholder="EPOCHS=3"
            hint="One NAME=value on each line. Only the provider that runs the task can read them."
          />
        </details>
      </Section>
    </>
  );
}

/** The GPUs that providers offer now. */
function GpuModel(props: Omit<ComponentProps<typeof SelectField>, "label"> & { value: string }) {
  const { data: nodes } = useNodes();
  const offered = nodes?.flatMap(({ offer }) => offer?.machines.map(({ gpuModel }) => gpuModel) ?? []) ?? [];
  const models = [...new Set([...offered, props.value])].filter((model) => model !== "").sort();
  return (
    <SelectField label="Kind of GPU" {...props}>
      <option value="">Any</option>
      {models.map((model) => (
        <option key={model} value={model}>
          {model}
        </option>
      ))}
    </SelectField>
  );
}
