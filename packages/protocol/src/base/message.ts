/**
 * Structured messages that each client can reword for its own users.
 *
 * The same setting is `storage` in a task file, `--storage` on the command line and `storage=` in Python. A message
 * therefore carries each setting or option that it mentions as a typed value, so that no client has to search the English
 * text for it. Each mention also has a default `text`.
 *
 * @example
 * const hint = msg`Raise ${setting("storage")}.`;
 * new DekuperError("TASK_FILE_INVALID", msg`${subject("resources.storage")}got 1Gi.`, { hint });
 */

/** The settings that can be given outside of a task file. */
export type SettingName =
  | "gpu"
  | "cpu"
  | "memory"
  | "storage"
  | "duration"
  | "workers"
  | "budget"
  | "image"
  | "after"
  | "network"
  | "inputs";

export type OptionName =
  | "name"
  | "wait"
  | "to"
  | "resume"
  | "rerun"
  | "only-failed"
  | "replace"
  | "new"
  | "interruptible"
  | "trust-saved"
  | "trust";

export type Mention = { readonly text: string } & (
  | { readonly kind: "subject"; readonly field?: string }
  | { readonly kind: "setting"; readonly name: SettingName; readonly values: readonly string[] }
  /** The current value of a setting, which a client may show as the user typed it. */
  | { readonly kind: "value"; readonly name: SettingName }
  | { readonly kind: "option"; readonly name: OptionName }
  | { readonly kind: "task-file" }
  | { readonly kind: "package" }
  | { readonly kind: "allow"; readonly kinds: readonly string[] }
  | { readonly kind: "secrets"; readonly names: readonly string[] }
  | { readonly kind: "command-line"; readonly instead: string }
);

export type Message = string | readonly (string | Mention)[];

/** Builds a message from a template whose values may be mentions or other messages. */
export const msg = (
  texts: TemplateStringsArray,
  ...values: readonly (Message | Mention | number | bigint | undefined)[]
): Message =>
  texts.flatMap((text, index) => {
    if (index === values.length) return [text];
    const value = values[index];
    return [text, typeof value === "object" ? value : String(value)].flat();
  });

/** Renders a message as a string. Pass `word` to override how each mention is rendered. */
export const plainText = (message: Message, word = (mention: Mention): string => mention.text): string =>
  typeof message === "string"
    ? message
    : message.map((part) => (typeof part === "string" ? part : word(part))).join("");

/** A message prefix that names the task file field concerned, as in `inputs: `. */
export const subject = (field: string, text = `${field}: `): Mention => ({ kind: "subject", field, text });

/** A message prefix that says where the problem is, such as a provider or a line of a file. */
export const locationPrefix = (location: string): Mention => ({ kind: "subject", text: `${location}: ` });

/** Renders a message without its field or location prefix, for a client that already shows it next to that field or provider. */
export const withoutSubject = (message: Message): string =>
  plainText(message, ({ kind, text }) => (kind === "subject" ? "" : text));

/** Mentions a setting in a message. `text` is the wording for a user who edits a task file. */
export const setting = (
  name: SettingName,
  text = `\`${name}\``,
  values: readonly string[] = [],
): Mention => ({ kind: "setting", name, values, text });

export const option = (name: OptionName, text = `--${name}`): Mention => ({ kind: "option", name, text });

/** Mentions the override of these kinds of finding. */
export const allowKinds = (kinds: readonly string[]): Mention => ({
  kind: "allow",
  kinds,
  text: `\`--allow ${kinds.join(",")}\``,
});

/** Mentions secret variables that the task lacks, so that a client can ask for them. */
export const missingSecrets = (names: readonly string[], text: string): Mention => ({
  kind: "secrets",
  names,
  text,
});

/** Mentions the way to install one more Python package, whose name only the user knows. */
export const anyPackage = (): Mention => ({ kind: "package", text: "`setup`" });

/** Marks advice that needs a command line. The app says `instead`. */
export const onCommandLine = (text: string, instead = ""): Mention => ({
  kind: "command-line",
  text,
  instead,
});

/** Mentions something that only a task file can set, so that a client can tell users who have no task file how to get one. */
export const inTaskFile = (text: string): Mention => ({ kind: "task-file", text });
