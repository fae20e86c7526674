/** Maximum length of a path in a tree, in bytes of UTF-8. */
export const MAX_PATH_BYTES = 1024;

/** Returns why a tree cannot contain this path, or undefined if it can. */
export function pathProblem(path: string): string | undefined {
  if (path === "") return "it is empty";
  if (new TextEncoder().encode(path).length > MAX_PATH_BYTES)
    return `it is longer than ${MAX_PATH_BYTES} bytes`;
  if (path.startsWith("/")) return "it is absolute";
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what is looked for
  if (/[\u0000-\u001f\u007f-\u009f]/.test(path)) return "it holds a control character";
  if (!path.isWellFormed() || path.includes("\ufffd")) return "it is not valid UTF-8";
  if (path.split("/").some((part) => part === "" || part === "." || part === ".."))
    return "it has an empty, `.` or `..` part";
  return undefined;
}

/**
 * Tells whether a symbolic link leads to a place in its own tree. `..` may only stand at the target's
 * beginning: after a name, which can be a link itself, it could lead anywhere.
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
