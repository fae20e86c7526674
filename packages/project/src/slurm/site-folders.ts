/** The variables that agent/internal/slurm/site.go sets unless the task does, with their folders. */
export const SITE_FOLDERS: ReadonlyMap<string, string> = new Map([
  ["SCRATCH", "/output/scratch"],
  ["WORK", "/output/work"],
]);

/** Returns the entries of `SITE_FOLDERS` that the code reads, and to which neither it nor `env` gives another value. */
export function siteFoldersUsedBy(
  sources: readonly { readonly text: string }[],
  env: Readonly<Record<string, string>>,
): (readonly [string, string])[] {
  const has = (pattern: string): boolean =>
    sources.some(({ text }) => new RegExp(`^[^#\\n]*${pattern}`, "m").test(text));
  return [...SITE_FOLDERS].filter(
    ([name]) =>
      !env[name] &&
      has(String.raw`(\$\{?((oc\.)?env:)?|(environ|getenv)[.\w]*[[(]["'])${name}\b`) &&
      !has(String.raw`(?<![\w{])${name}=(?!\S*\$\{?${name}\b)`),
  );
}
