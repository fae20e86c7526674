import { posix, win32 } from "node:path";

/** Characters with a special meaning in Windows paths, and those that Windows removes from the end of a name. */
const NOT_IN_NAMES = /[\\:*?"<>|]|[. ]$/g;
/** Names that Windows reserves for devices, even with an extension. */
const DEVICE = /^(?=(con|prn|aux|nul|com\d|lpt\d)(\.|$))/i;

/**
 * Returns the local path of a downloaded entry inside `folder`. On Windows, a file name such as `a\b` would be read as a
 * path and could escape the folder, so such characters are encoded: `a%5Cb`.
 */
export function placeIn(folder: string, path: string, platform = process.platform): string {
  return platform === "win32"
    ? win32.join(folder, ...path.split("/").map(onWindows))
    : posix.join(folder, path);
}

/** Converts a downloaded symlink's target for this platform, so that it still points inside the downloaded folder. */
export function targetIn(target: string, platform = process.platform): string {
  if (platform !== "win32") return target;
  const names = target.split("/").map((name) => (/^\.\.?$/.test(name) ? name : onWindows(name)));
  return names.join("\\");
}

function onWindows(name: string): string {
  const code = (character: string) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return name.replace(NOT_IN_NAMES, code).replace(DEVICE, "_");
}
