/** One logical line of Python, without comments. */
export interface Statement {
  readonly text: string;
  /** True if the statement always runs: it is not inside a condition, `try`, loop, or function other than `main`. */
  readonly isCertain: boolean;
}

/** Matches one token: a comment, a string, a bracket, a line break, or a run of other characters. */
const TOKEN =
  /#.*|"""[\s\S]*?(?:"""|$)|'''[\s\S]*?(?:'''|$)|"(?:[^"\\\n]|\\[\s\S])*"?|'(?:[^'\\\n]|\\[\s\S])*'?|\\\r?\n|[()[\]{}\n]|[^#"'\\()[\]{}\n]+|\\/g;
const UNCONDITIONAL_BLOCK = /^(with\b|if __name__\b|def main\()/;
const CONDITIONAL_KEYWORD = /\b(if|else|elif|lambda|and|or|for|while|try|except|def)\b/;
/** Statements are truncated to this length, because searching them takes quadratic time. */
const MAX_LENGTH = 4_096;

/** Splits a Python script into statements, dropping comments, docstrings and other triple-quoted strings. */
export function statementsOf(source: string): Statement[] {
  const statements: Statement[] = [];
  const blocks: { readonly indent: number; readonly isCertain: boolean }[] = [];
  let [line, depth] = ["", 0];
  const end = (): void => {
    const [text, indent] = [line.trim().slice(0, MAX_LENGTH), line.search(/\S/)];
    line = "";
    if (text === "") return;
    while ((blocks.at(-1)?.indent ?? -1) >= indent) blocks.pop();
    const isReached = blocks.at(-1)?.isCertain ?? true;
    statements.push({ text, isCertain: isReached && !CONDITIONAL_KEYWORD.test(withoutStrings(text)) });
    if (text.endsWith(":")) blocks.push({ indent, isCertain: isReached && UNCONDITIONAL_BLOCK.test(text) });
  };
  for (const [token] of source.matchAll(TOKEN)) {
    if ("([{".includes(token)) depth++;
    if (")]}".includes(token)) depth = Math.max(0, depth - 1);
    if (token === "\n" && depth === 0) end();
    else if (/^("""|''')/.test(token)) line += '""';
    else if (!token.startsWith("#")) line += /^\\?\r?\n$/.test(token) ? " " : token;
  }
  end();
  return statements;
}

/** Replaces the contents of string literals with spaces, so that character offsets stay the same. */
export const withoutStrings = (text: string): string =>
  text.replace(/"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/g, (whole) => `"${" ".repeat(whole.length - 2)}"`);
