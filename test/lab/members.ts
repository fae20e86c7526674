/** Returns a member's command line. Members take turns at one laptop, each with a key and records of their own. */
export const as = (member: string, words: string): string =>
  `DEKUPER_STATE=~/${member} XDG_CONFIG_HOME=~/${member}/config dekuper ${words}`;
