/** Matches one token: a comment, a string, a bracket, a line break, or a run of other characters. */
const TOKEN =
  /#.*|"""[\s\S]*?(?:"""|$)|'''[\s\S]*?(?:'''|$)|"(?:[^"\\\n]|\\[\s\S])*"?|'(?:[^'\\\n]|\\[\s\S])*'?|\\\r?\n|[()[\]{}\n]|[^#"'\\()[\]{}\n]+|\\/g;
/** Statements are truncated to this length, because searching them takes quadratic time. */
const MAX_LENGTH = 4_096;

/** Splits a Python script into statements, dropping comments, docstrings and other triple-quoted strings. */
export function statementsOf(source: string): string[] {
  const statements: string[] = [];
  let [line, depth] = ["", 0];
  const end = (): void => {
    if (line.trim() !== "") statements.push(line.trim().slice(0, MAX_LENGTH));
    line = "";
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
