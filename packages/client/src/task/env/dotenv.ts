/** A statement of a .env file. */
export type Statement =
  | {
      readonly line: number;
      readonly name: string;
      /** The value, unquoted and unescaped, with `${NAME}` not yet expanded. Undefined if the line has no `=`. */
      readonly value: string | undefined;
    }
  | { readonly line: number; readonly name?: undefined };

/** The characters that Python treats as whitespace, excluding line breaks. */
const BLANK = "\\t\\v\\f\\x1c-\\x20\\x85\\xa0\\u1680\\u2000-\\u200a\\u2028\\u2029\\u202f\\u205f\\u3000";
const stickyRegExp = (source: string): RegExp => new RegExp(source, "y");

const BLANKS_AND_NEWLINES = stickyRegExp(`[\\n${BLANK}]*`);
const BLANKS = stickyRegExp(`[${BLANK}]*`);
const EXPORT = stickyRegExp(`export[${BLANK}]+`);
const NAME = stickyRegExp(`'([^']+)'|([^'=#\\n${BLANK}][^=#\\n${BLANK}]*)`);
const LINE_END = stickyRegExp(`[${BLANK}]*(?:#[^\\n]*)?(?:\\n|$)`);
const COMMENT = new RegExp(`[${BLANK}]#`);
const TRAILING_BLANKS = new RegExp(`(?<![${BLANK}])[${BLANK}]+$`);

const ESCAPES: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
};

/**
 * Splits a .env file into statements, by the rules of python-dotenv 1.2. A statement without a name is one that
 * python-dotenv cannot read, and skips.
 */
export function readDotenv(file: string): Statement[] {
  const text = file.replace(/\r\n?/g, "\n");
  let at = 0;
  let line = 1;
  const moveTo = (end: number) => {
    for (; at < end; at++) if (text[at] === "\n") line++;
  };
  const take = (pattern: RegExp) => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match !== null) moveTo(pattern.lastIndex);
    return match;
  };
  /** Returns null if a quote is not closed. */
  const takeValue = (): string | null => {
    const hasBlanks = take(BLANKS)?.[0] !== "";
    const quote = text[at];
    if (hasBlanks && quote === "#") return "";
    if (quote !== '"' && quote !== "'")
      return (take(/[^\n]*/y)?.[0].split(COMMENT, 1)[0] ?? "").replace(TRAILING_BLANKS, "");
    let end = at + 1;
    while (end < text.length && text[end] !== quote) end += text[end] === "\\" ? 2 : 1;
    if (end >= text.length) return null;
    const inner = text.slice(at + 1, end);
    moveTo(end + 1);
    return inner.replace(
      quote === '"' ? /\\([\\'"abfnrtv])/g : /\\([\\'])/g,
      (_, sign) => ESCAPES[sign] ?? sign,
    );
  };
  const statements: Statement[] = [];
  for (take(BLANKS_AND_NEWLINES); at < text.length; take(BLANKS_AND_NEWLINES)) {
    const first = line;
    take(EXPORT);
    if (take(/#[^\n]*/y)) continue;
    const [, quoted, name = quoted] = take(NAME) ?? [];
    take(BLANKS);
    const value = name !== undefined && take(/=/y) ? takeValue() : undefined;
    if (name !== undefined && value !== null && take(LINE_END)) statements.push({ line: first, name, value });
    else {
      take(/[^\n]*/y);
      statements.push({ line: first });
    }
  }
  return statements;
}

/** Expands each `${NAME}` and `${NAME:-default}` in a value. A `$` without braces is left alone. */
export function expandVariables(
  value: string,
  valueFor: (name: string, fallback: string | undefined) => string,
): string {
  // The closing brace is optional so that the regex scans an unclosed reference only once.
  return value.replace(/\$\{([^}:]*)(?::-([^}]*))?(\})?/g, (all, name, fallback, brace) =>
    brace === undefined ? all : valueFor(name, fallback),
  );
}
