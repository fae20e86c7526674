/** Keeps a message's structure in records, beside its text. */
import { type Mention, type Message, type OptionName, plainText, type SettingName } from "@dekuper/protocol";

export const COMMAND_OR_FLAG = /(^|[\s`(])--[a-z]|`dekuper /;

/** A newer release may mention more, for which this one shows the default text. */
const KNOWN_NAMES: readonly (SettingName | OptionName)[] = [
  ...(["gpu", "cpu", "memory", "storage", "duration", "workers", "budget", "image"] as const),
  ...(["after", "network", "inputs", "name", "wait", "to", "resume", "replace", "new"] as const),
  ...(["interruptible", "trust-saved", "trust"] as const),
];
const NAMELESS_KINDS: readonly Mention["kind"][] = [
  "subject",
  "task-file",
  "secrets",
  "command-line",
  "allow",
];

/** Returns what to store beside a message's text, or undefined if the text alone is restored as it is. */
export function partsToStore(message: Message): Message | undefined {
  if (typeof message !== "string") return message;
  return COMMAND_OR_FLAG.test(message) ? [message] : undefined;
}

/** Returns undefined if there are no parts, or if a release that ignores them has changed the text since. */
export function restoredParts(text: string, parts: Message | undefined): Message | undefined {
  if (parts === undefined || typeof parts === "string" || plainText(parts) !== text) return undefined;
  const isKnown = (mention: Mention): boolean =>
    "name" in mention ? KNOWN_NAMES.includes(mention.name) : NAMELESS_KINDS.includes(mention.kind);
  return parts.map((part) => (typeof part === "string" || isKnown(part) ? part : part.text));
}

/** Returns the fields with which an event carries a message. */
export const worded = (message: Message): { readonly words: string; readonly parts?: Message } =>
  typeof message === "string" ? { words: message } : { words: plainText(message), parts: message };
