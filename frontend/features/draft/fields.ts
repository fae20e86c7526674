/**
 * Declares the controls of the New run form. Each is keyed by the dotted path of the task file field that it edits, and
 * the same path is used to show a validation error next to the right control.
 */

import { isDekuperError, isolationClasses, templateNames, tryParseJson } from "@dekuper/protocol";
import { taskFileProblemsOf, withoutSubject } from "@dekuper/protocol/internal";
import { parseEnvField } from "./edit.ts";

/** Converts between a field's value and the text in its control. Validation is left to the task file parser. */
interface FieldCodec {
  readonly hasLines?: true;
  show(value: unknown): string;
  read(text: string): unknown;
}

const formatFieldValue = (value: unknown): string =>
  typeof value === "object" ? JSON.stringify(value) : String(value);
const linesOf = (text: string): string[] =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
const parseJsonOrKeepText = (text: string, begins: string): unknown =>
  (text.startsWith(begins) && tryParseJson(text)) || text;

const scalarCodec: FieldCodec = {
  show: formatFieldValue,
  read: (text) => (/^[1-9]\d{0,8}$/.test(text) ? Number(text) : text.trim()),
};
const booleanCodec: FieldCodec = { show: formatFieldValue, read: (text) => text === "true" };
const commaListCodec: FieldCodec = {
  show: (value) => [value].flat().map(formatFieldValue).join(", "),
  read: (text) => linesOf(text.replaceAll(",", "\n")),
};
const commandCodec: FieldCodec = {
  hasLines: true,
  show: formatFieldValue,
  read: (text) => parseJsonOrKeepText(text, '["'),
};
const lineListCodec: FieldCodec = {
  hasLines: true,
  show: (value) => [value].flat().map(formatFieldValue).join("\n"),
  read: (text) => linesOf(text).map((line) => parseJsonOrKeepText(line, "{")),
};
const keyValueCodec: FieldCodec = {
  hasLines: true,
  show: (value) =>
    parseEnvField(value)
      .map(([name, text]) =>
        text === null ? name : `${name}=${/\n|^["\s]|\s$/.test(text) ? JSON.stringify(text) : text}`,
      )
      .join("\n"),
  read: (text) =>
    Object.fromEntries(
      parseEnvField(linesOf(text)).map(([name, value]) => [name, value && parseJsonOrKeepText(value, '"')]),
    ),
};

export interface Field {
  readonly label: string;
  readonly codec: FieldCodec;
  readonly placeholder?: string;
  readonly hint?: string;
  /** The choices of a drop-down, as a map from value to label. */
  readonly options?: Readonly<Record<string, string>>;
}

const textField = (label: string, placeholder = "", codec = scalarCodec, hint?: string): Field => ({
  label,
  placeholder,
  codec,
  ...(hint && { hint }),
});
const selectField = (label: string, none: string, values: readonly string[]): Field => ({
  ...textField(label),
  options: { "": none, ...Object.fromEntries(values.map((value) => [value, value])) },
});
const booleanField = (label: string, usual: "Yes" | "No"): Field => ({
  label,
  codec: booleanCodec,
  options: { "": `Default: ${usual.toLowerCase()}`, true: "Yes", false: "No" },
});

/** The form fields that are always visible. */
export const MAIN_FIELDS = {
  work: { command: textField("Command", "python3 train.py", commandCodec), name: textField("Name") },
  machine: {
    workers: textField("Workers", "1"),
    providers: textField("Providers", "1"),
    "resources.duration": textField("Stop after"),
    budget: textField("Never more than", "No limit"),
  },
} as const satisfies Record<string, Record<string, Field>>;

/** The remaining task file fields, grouped by the title of their collapsible section. */
export const FIELD_GROUPS = {
  "Packages and image": {
    setup: textField(
      "Install",
      "Nothing",
      { ...lineListCodec, read: (text) => text },
      "Such as pip install transformers",
    ),
    image: textField("Image", "That of the template"),
    template: selectField("Template", "None", templateNames),
    login: booleanField("Private image", "No"),
  },
  "Data and Internet": {
    inputs: textField(
      "Data",
      "",
      lineListCodec,
      "One on each line: your files, hf://org/model, run://name, s3://, git+https://",
    ),
    network: textField(
      "Internet",
      "Nothing",
      commaListCodec,
      "Hosts, sets such as huggingface, or * for all",
    ),
    volumes: textField("Volumes", "", keyValueCodec, "Such as data=/data"),
    project: textField("Project", "The name", scalarCodec, "Its runs share volumes and caches"),
    cache: booleanField("Keep caches at the provider", "Yes"),
  },
  "Variables, secrets and sweep": {
    env: textField("Variables", "", keyValueCodec, "NAME=value on each line. A name alone is a secret"),
    envFile: textField("Files with variables", "None", commaListCodec),
  },
  Hardware: {
    "resources.gpu": textField(
      "GPUs, in words",
      "None",
      { ...scalarCodec, show: commaListCodec.show },
      "Such as 24GB+, or 2x H100 or A100",
    ),
    "resources.cpu": textField("vCPUs", "1, more with GPUs"),
    "resources.memory": textField("Memory", "1Gi, more with GPUs"),
    "resources.storage": textField("Storage", "2Gi, more with GPUs"),
    "resources.shm": textField("Shared memory", "Half of the memory"),
    "resources.cuda": textField("CUDA, at least", "Any"),
    "resources.interconnect": selectField("Interconnect", "TCP", ["rdma"]),
    "resources.isolation": selectField("Isolation, at least", "Any", isolationClasses),
  },
  "Providers and payment": {
    only: textField(
      "Only these providers",
      "All",
      commaListCodec,
      "Their addresses. A list that you write yourself also trusts them",
    ),
    never: textField("Never these providers", "None", commaListCodec, "Their addresses"),
    region: textField("Regions", "All", commaListCodec),
    interruptible: {
      ...booleanField("Interruptible", "No"),
      hint: "Owners may take their GPUs back. The run saves, and resumes later",
    },
    rate: textField("Most for an hour", "No limit", scalarCodec, "With it, you can wait for a machine"),
    prepaid: textField("Paid ahead", "1h", scalarCodec, "You get the unused part back"),
    after: textField("Start after the run", "None", scalarCodec, "Its name or id. This run gets its files"),
    keep: textField("Keep the machine for", "Not at all", scalarCodec, "For the next run. You pay meanwhile"),
  },
  "Stops and restarts": {
    idle: textField("Stop when silent for", "Never", scalarCodec, "Needs an open page, or a managed run"),
    grace: textField("Time to save at a stop", "30s"),
    onRestart: textField("Arguments at a restart", "None", commandCodec, "Such as --resume last.pt"),
    shards: selectField("Shards at a restart", "Default: all", ["all", "own"]),
    checkpoints: textField(
      "Bucket for checkpoints",
      "None",
      scalarCodec,
      "s3://bucket/folder. Only with dekuper run",
    ),
  },
  Results: {
    "output.to": textField(
      "Copy to",
      "Nowhere",
      scalarCodec,
      "s3://bucket/results or hf://org/name. Only with dekuper run",
    ),
    "output.maxSize": textField("Largest output", "The storage"),
    "output.exclude": textField(
      "Do not save",
      "Nothing",
      commaListCodec,
      "Such as data/, *.tmp, /tmp/shards",
    ),
    "output.publicLog": booleanField("Copy the log to a public place", "No"),
    notify: textField("Webhook", "None", scalarCodec, "Needs an open page, or a managed run"),
  },
} as const satisfies Record<string, Record<string, Field>>;

/** The task file fields that have no control, and are set in the editor. */
export const EDITOR_ONLY_FIELDS: readonly string[] = ["sendHubToken"];

export const ALL_FIELDS: Readonly<Record<string, Field>> = Object.assign(
  {},
  ...Object.values(MAIN_FIELDS),
  ...Object.values(FIELD_GROUPS),
);

const MAX_SUMMARY_LENGTH = 40;

/** Describes a field's value in a few words, such as `Template: pytorch`. It leaves out values that are often secret. */
export function summarizeField(field: Field, value: unknown): string {
  const { label, codec, options } = field;
  if (field === FIELD_GROUPS.Results.notify) return label;
  const lines =
    codec === keyValueCodec ? parseEnvField(value).map(([name]) => name) : linesOf(codec.show(value));
  // A generated setup opens with a comment that says what it installs.
  const text = /^# Installs (.*)/m.exec(lines.join("\n"))?.[1] ?? lines.join(", ");
  const short = text.length > MAX_SUMMARY_LENGTH ? `${text.slice(0, MAX_SUMMARY_LENGTH - 1)}…` : text;
  return `${label}: ${options && Object.hasOwn(options, text) ? options[text] : short}`;
}

/** Splits an error into validation messages, keyed by field path. */
export function fieldErrorsOf(error: Error | null | undefined): Readonly<Record<string, string>> {
  if (!isDekuperError(error)) return {};
  const { field, expected } = error.details;
  const problems = taskFileProblemsOf(error) ?? [
    {
      field: String(field),
      expected: String(expected ?? ""),
      got: withoutSubject(error.parts.message),
    },
  ];
  const paths = [...Object.keys(ALL_FIELDS), "sweep", "controllerDisk"];
  const found = problems.flatMap(({ field, got, expected }) => {
    const path =
      field === "resources" ? "resources.duration" : paths.find((one) => `${field}.`.startsWith(`${one}.`));
    const variable = field.startsWith("env.") ? `${field.slice("env.".length)}: ` : "";
    const sentence = variable + (expected === "" ? got : `Expected ${expected}`);
    return path === undefined ? [] : [[path, sentence.replace(/\.?$/, ".")]];
  });
  return Object.fromEntries(found);
}
