/**
 * Messages that each client can word for its own user.
 *
 * One setting is `storage` in a task file, `--storage` on the command line and `storage=` in Python. So a message that mentions a setting or
 * an option carries it as a typed value, and no client has to search our English for it. Each value also has a default `text`.
 *
 * @example
 * new DekuperError("TASK_FILE_INVALID", msg`${subject("resources.storage")}got 1Gi.`, { hint: msg`Raise ${setting("storage")}.` });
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
  | "network"
  | "inputs";

export type OptionName = "wait" | "to" | "resume" | "replace" | "new";

export type Mention = { readonly text: string } & (
  | { readonly kind: "subject"; readonly field?: string }
  | { readonly kind: "setting"; readonly name: SettingName; readonly values: readonly string[] }
  | { readonly kind: "option"; readonly name: OptionName }
  | { readonly kind: "task-file" }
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

/** Returns a message as text. `word` replaces the default text of its mentions. */
export const plainText = (message: Message, word = (mention: Mention): string => mention.text): string =>
  typeof message === "string"
    ? message
    : message.map((part) => (typeof part === "string" ? part : word(part))).join("");

/** Begins a message with the task file's field that it is about, as in `inputs: `. */
export const subject = (field: string): Mention => ({ kind: "subject", field, text: `${field}: ` });

/** Begins a message with where the problem is, such as a provider or a file's line. */
export const locationPrefix = (location: string): Mention => ({ kind: "subject", text: `${location}: ` });

/** Returns a message without these beginnings, for a client that already shows it next to the field or the provider. */
export const withoutSubject = (message: Message): string =>
  plainText(message, ({ kind, text }) => (kind === "subject" ? "" : text));

/** Mentions a setting. `text` is how to say it to somebody who edits a task file. */
export const setting = (
  name: SettingName,
  text = `\`${name}\``,
  values: readonly string[] = [],
): Mention => ({ kind: "setting", name, values, text });

export const option = (name: OptionName, text = `--${name}`): Mention => ({ kind: "option", name, text });

/** Mentions something that only a task file can set, so that a client can tell a user without one how to get it. */
export const inTaskFile = (text: string): Mention => ({ kind: "task-file", text });
