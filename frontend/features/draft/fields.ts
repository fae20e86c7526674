/**
 * Declares the controls of the New run form. Each is keyed by the dotted path of the task file field that it edits, and
 * the same path is used to show a validation error next to the right control.
 */

import { isDekuperError, isolationClasses, templateNames, tryParseJson } from "@dekuper/protocol";
import { taskFileProblemsOf, withoutSubject } from "@dekuper/protocol/internal";
import { variablesIn } from "./edit.ts";

/** Converts between a field's value and the text in its control. Validation is left to the task file parser. */
interface Codec {
  readonly hasLines?: true;
  show(value: unknown): string;
  read(text: string): unknown;
}

const shown = (value: unknown): string => (typeof value === "object" ? JSON.stringify(value) : String(value));
const linesOf = (text: string): string[] =>
  text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
const orJson = (text: string, begins: string): unknown =>
  (text.startsWith(begins) && tryParseJson(text)) || text;

const word: Codec = {
  show: shown,
  read: (text) => (/^[1-9]\d{0,8}$/.test(text) ? Number(text) : text.trim()),
};
const flag: Codec = { show: shown, read: (text) => text === "true" };
const list: Codec = {
  show: (value) => [value].flat().map(shown).join(", "),
  read: (text) => linesOf(text.replaceAll(",", "\n")),
};
const script: Codec = { hasLines: true, show: shown, read: (text) => orJson(text, '["') };
const lines: Codec = {
  hasLines: true,
  show: (value) => [value].flat().map(shown).join("\n"),
  read: (text) => linesOf(text).map((line) => orJson(line, "{")),
};
const pairs: Codec = {
  hasLines: true,
  show: (value) =>
    variablesIn(value)
      .map(([name, text]) =>
        text === null ? name : `${name}=${/\n|^["\s]|\s$/.test(text) ? JSON.stringify(text) : text}`,
      )
      .join("\n"),
  read: (text) =>
    Object.fromEntries(
      variablesIn(linesOf(text)).map(([name, value]) => [name, value && orJson(value, '"')]),
    ),
};

export interface Field {
  readonly label: string;
  readonly codec: Codec;
  readonly placeholder?: string;
  readonly hint?: string;
  /** The choices of a drop-down, as a map from value to label. */
  readonly options?: Readonly<Record<string, string>>;
}

const field = (label: string, placeholder = "", codec = word, hint?: string): Field => ({
  label,
  placeholder,
  codec,
  ...(hint && { hint }),
});
const oneOf = (label: string, none: string, values: readonly string[]): Field => ({
  ...field(label),
  options: { "": none, ...Object.fromEntries(values.map((value) => [value, value])) },
});
const yesOrNo = (label: string, usual: "Yes" | "No"): Field => ({
  label,
  codec: flag,
  options: { "": `Default: ${usual.toLowerCase()}`, true: "Yes", false: "No" },
});

/** The form fields that are always visible. */
export const FIELDS = {
  work: { command: field("Command", "python3 train.py", script), name: field("Name") },
  machine: {
    workers: field("Workers", "1"),
    providers: field("Providers", "1"),
    "resources.duration": field("Stop after"),
    budget: field("Never more than", "No limit"),
  },
} as const satisfies Record<string, Record<string, Field>>;

/** The remaining task file fields, grouped by the title of their collapsible section. */
export const GROUPS = {
  "Packages and image": {
    setup: field(
      "Install",
      "Nothing",
      { ...lines, read: (text) => text },
      "Such as pip install transformers",
    ),
    image: field("Image", "That of the template"),
    template: oneOf("Template", "None", templateNames),
    login: yesOrNo("Private image", "No"),
  },
  "Data and Internet": {
    inputs: field(
      "Data",
      "",
      lines,
      "One on each line: your files, hf://org/model, run://name, s3://, git+https://",
    ),
    network: field("Internet", "Nothing", list, "Hosts, sets such as huggingface, or * for all"),
    volumes: field("Volumes", "", pairs, "Such as data=/data"),
    project: field("Project", "The name", word, "Its runs share volumes and caches"),
    cache: yesOrNo("Keep caches at the provider", "Yes"),
  },
  "Variables, secrets and sweep": {
    env: field("Variables", "", pairs, "NAME=value on each line. A name alone is a secret"),
    envFile: field("Files with variables", "None", list),
  },
  Hardware: {
    "resources.gpu": field(
      "GPUs, in words",
      "None",
      { ...word, show: list.show },
      "Such as 24GB+, or 2x H100 or A100",
    ),
    "resources.cpu": field("vCPUs", "1, more with GPUs"),
    "resources.memory": field("Memory", "1Gi, more with GPUs"),
    "resources.storage": field("Storage", "2Gi, more with GPUs"),
    "resources.shm": field("Shared memory", "Half of the memory"),
    "resources.cuda": field("CUDA, at least", "Any"),
    "resources.interconnect": oneOf("Interconnect", "TCP", ["rdma"]),
    "resources.isolation": oneOf("Isolation, at least", "Any", isolationClasses),
  },
  "Providers and payment": {
    only: field("Only these providers", "All", list, "Their addresses"),
    never: field("Never these providers", "None", list, "Their addresses"),
    region: field("Regions", "All", list),
    rate: field("Most for an hour", "No limit", word, "With it, you can wait for a machine"),
    prepaid: field("Paid ahead", "1h", word, "You get the unused part back"),
    keep: field("Keep the machine for", "Not at all", word, "For the next run. You pay meanwhile"),
  },
  "Stops and restarts": {
    idle: field("Stop when silent for", "Never", word, "Needs an open page"),
    grace: field("Time to save at a stop", "30s"),
    onRestart: field("Arguments at a restart", "None", script, "Such as --resume last.pt"),
    shards: oneOf("Shards at a restart", "Default: all", ["all", "own"]),
    checkpoints: field("Bucket for checkpoints", "None", word, "s3://bucket/folder. Only with dekuper run"),
  },
  Results: {
    "output.to": field(
      "Copy to",
      "Nowhere",
      word,
      "s3://bucket/results or hf://org/name. Only with dekuper run",
    ),
    "output.maxSize": field("Largest output", "The storage"),
    "output.publicLog": yesOrNo("Copy the log to a public place", "No"),
    notify: field("Webhook", "None", word, "Needs an open page"),
  },
} as const satisfies Record<string, Record<string, Field>>;

export const ALL_FIELDS: Readonly<Record<string, Field>> = Object.assign(
  {},
  ...Object.values(FIELDS),
  ...Object.values(GROUPS),
);

/** Splits an error into validation messages, keyed by field path. */
export function problemsOf(error: Error | null | undefined): Readonly<Record<string, string>> {
  if (!isDekuperError(error)) return {};
  const { field, expected } = error.details;
  const problems = taskFileProblemsOf(error) ?? [
    {
      field: String(field),
      expected: String(expected ?? ""),
      got: withoutSubject(error.parts.message),
    },
  ];
  const paths = [...Object.keys(ALL_FIELDS), "sweep"];
  const found = problems.flatMap(({ field, got, expected }) => {
    const path =
      field === "resources" ? "resources.duration" : paths.find((one) => `${field}.`.startsWith(`${one}.`));
    const variable = field.startsWith("env.") ? `${field.slice("env.".length)}: ` : "";
    const sentence = variable + (expected === "" ? got : `Expected ${expected}`);
    return path === undefined ? [] : [[path, sentence.replace(/\.?$/, ".")]];
  });
  return Object.fromEntries(found);
}
