import { keyOf, type Mention } from "./mention.ts";

/** A value in YAML, JSON, TOML or INI, after its name if that is on the same line. */
const SETTING =
  /(?:([\w.-]+)["']? *[:=] *)?(?:"([^"]*)"(?! *:)|'([^']*)'|((?:\$\{[^{}]*\}|[^\s"',:=[\]{}])+)(?! *[:=]|[^\s,\]}]))?/g;
/** Longer lines hold data. */
const MAX_LINE_LENGTH = 2_048;

/** Returns the values of a settings file. The items of a list have the list's name. */
export function mentionsInSettings(text: string): Mention[] {
  const mentions: Mention[] = [];
  let key = "";
  for (const line of text.split("\n").filter(({ length }) => length <= MAX_LINE_LENGTH))
    for (const [, name, ...value] of line.replace(/\s#.*/, "").matchAll(SETTING)) {
      if (name !== undefined) key = keyOf(name);
      if (value.some(Boolean)) mentions.push({ typed: value.join(""), key });
    }
  return mentions;
}
