/** Maximum length of a path in a tree, in bytes of UTF-8. */
export const MAX_PATH_BYTES = 1024;

/** Returns why a tree cannot contain this path, or undefined if it can. */
export function pathProblem(path: string): string | undefined {
  if (path === "") return "it is empty";
  if (path.length > MAX_PATH_BYTES / 3 && utf8Length(path) > MAX_PATH_BYTES)
    return `it is longer than ${MAX_PATH_BYTES} bytes`;
  if (path.startsWith("/")) return "it is absolute";
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what is looked for
  if (/[\u0000-\u001f\u007f-\u009f]/.test(path)) return "it holds a control character";
  if (!path.isWellFormed() || path.includes("\ufffd")) return "it is not valid UTF-8";
  if (/(^|\/)\.{0,2}(\/|$)/.test(path)) return "it has an empty, `.` or `..` part";
  return undefined;
}

/** Returns the length of a text in bytes of UTF-8. */
export function utf8Length(text: string): number {
  return /[^ -~]/.test(text) ? new TextEncoder().encode(text).length : text.length;
}

/** Sorts entries by their paths' bytes. */
export function byPath<Entry extends { readonly path: string }>(entries: readonly Entry[]): Entry[] {
  if (!entries.some(({ path }) => /[\u{10000}-\u{10ffff}]/u.test(path)))
    return entries.toSorted(({ path: one }, { path: other }) => (one < other ? -1 : Number(one > other)));
  return entries.toSorted((one, other) => compareCodePoints(one.path, other.path));
}

/** Compares strings in UTF-8 byte order. JavaScript's own UTF-16 order differs, because it does not sort surrogate pairs last. */
function compareCodePoints(one: string, other: string): number {
  let at = 0;
  while (at < one.length && one.charCodeAt(at) === other.charCodeAt(at)) at++;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}

/**
 * Tells whether a symlink's target stays inside the tree. `..` is allowed only at the start of the target: after a name,
 * which may itself be a symlink, it could lead anywhere.
 */
export function staysInside(link: string, target: string): boolean {
  if (target === "" || target.startsWith("/")) return false;
  let depth = link.split("/").length - 1;
  let isNamed = false;
  for (const part of target.split("/")) {
    if (part === "" || part === ".") continue;
    if (part !== "..") isNamed = true;
    else if (isNamed || --depth < 0) return false;
  }
  return true;
}

/**
 * The prefix of a tree's shadowed entries that come from the pod's `home/` and `tmp/`. Readers that do not know it never
 * deliver those entries, because no result includes the working folder's `.cache`.
 */
export const PRIVATE_TREE_PREFIX = ".cache/.dekuper/";
