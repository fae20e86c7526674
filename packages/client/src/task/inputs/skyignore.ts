/**
 * Rewrites the lines of a .skyignore in the syntax of .gitignore. There, spaces around a line do not count, `data/raw` holds at
 * every depth, and `!` takes nothing back in.
 */
export function skyRulesOf(text: string): string[] {
  return text
    .split(/[\r\n]/)
    .map((line) => line.trim().replace(/^\.\//, ""))
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => (line.startsWith("/") ? line : `**/${line}`));
}
