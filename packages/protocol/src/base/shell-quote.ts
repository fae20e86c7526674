/** Puts text in single quotes, between which a POSIX shell expands nothing. */
export const singleQuoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Writes text as one word for a shell, in quotes only if it needs them. zsh expands a word that starts with `=`. */
export const shellQuote = (text: string): string =>
  /^(?!=.)[\w@%+=:,./-]+$/.test(text) ? text : singleQuoted(text);
