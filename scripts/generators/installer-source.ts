import { globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename } from "node:path";
import { deflateSync, inflateSync } from "node:zlib";
import { type GeneratedFile, pathOf } from "./generated-file.ts";

const PATH = "packages/project/src/command/installer-source.ts";

/**
 * Empties a Python file's docstrings and comment lines, because the installer counts against the size limit of a
 * task's setup. Line numbers are preserved for tracebacks. A test checks that the code itself is unchanged.
 */
const withoutComments = (source: string): string =>
  source
    .replace(/(?<=^ *)""".*?"""$/gms, (docstring) => `""${docstring.replace(/[^\n]/g, "")}`)
    .replace(/^ *#.*$/gm, "");

/** The files of `dekuper-install`, in the form in which a task's setup carries them. */
export const installerSource: GeneratedFile = {
  path: PATH,
  render: async () => {
    const files: Record<string, string> = {};
    for (const path of globSync("packages/python/installer/*.py", { cwd: pathOf(".") }).sort())
      files[basename(path)] = withoutComments(await readFile(pathOf(path), "utf8"));
    const json = JSON.stringify(files);
    const present = await readFile(pathOf(PATH), "utf8").catch(() => "");
    // Another build of zlib may compress the same text differently.
    const packed = /"(.+)"/.exec(present)?.[1];
    if (packed !== undefined && `${inflateSync(Buffer.from(packed, "base64"))}` === json) return present;
    return `// Generated from packages/python/installer by scripts/generators/installer-source.ts. Do not edit.
export const INSTALLER_SOURCE: string =
  "${deflateSync(json, { level: 9 }).toString("base64")}";
`;
  },
};
