import { posix, win32 } from "node:path";

/** Characters with a special meaning in Windows paths, and those that Windows removes from the end of a name. */
const WINDOWS_UNSAFE_CHARACTERS = /[\\:*?"<>|]|[. ]$/g;
/** Names that Windows reserves for devices, even with an extension. */
const WINDOWS_DEVICE_NAME = /^(?=(con|prn|aux|nul|com\d|lpt\d)(\.|$))/i;

/**
 * Returns the local path of a downloaded entry inside `folder`. On Windows, a file name such as `a\b` would be read as a
 * path and could escape the folder, so such characters are encoded: `a%5Cb`.
 */
export function localPathIn(folder: string, path: string, platform = process.platform): string {
  return platform === "win32"
    ? win32.join(folder, ...path.split("/").map(escapeWindowsName))
    : posix.join(folder, path);
}

/** Converts a downloaded symlink's target for this platform, so that it still points inside the downloaded folder. */
export function localSymlinkTarget(target: string, platform = process.platform): string {
  if (platform !== "win32") return target;
  const names = target.split("/").map((name) => (/^\.\.?$/.test(name) ? name : escapeWindowsName(name)));
  return names.join("\\");
}

function escapeWindowsName(name: string): string {
  const code = (character: string) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return name.replace(WINDOWS_UNSAFE_CHARACTERS, code).replace(WINDOWS_DEVICE_NAME, "_");
}
