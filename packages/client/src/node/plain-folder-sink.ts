/**
 * Writes some of a run's files into any folder. It leaves no state there, so nothing can mistake the folder for the run's
 * whole result, and resume from it.
 */

import { chmod, lstat, mkdir, mkdtemp, rename, rm, rmdir, utimes } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { parentsOf } from "@dekuper/project/files";
import { DekuperError, msg, option } from "@dekuper/protocol";
import { printable } from "../data/layout.ts";
import { type FileSelection, OUTPUT_PREFIX, type ResultFile, type ResultSink } from "../data/sink.ts";
import { requireDiskSpace, translateDiskError } from "./disk.ts";
import { localPathIn } from "./place-in.ts";
import { haveSameBytes, openStagedFile } from "./staged-file.ts";

/**
 * The files appear only when all of them have been verified. If one would replace a file with other content, the commit
 * throws `PATH_INVALID` and changes nothing, unless `overwrites` is set.
 */
export function plainFolderSink(target: string, selection: FileSelection, overwrites = false): ResultSink {
  const folder = resolve(target);
  const hint = msg`Free some space there, or give a folder on another disk with ${option("to")}.`;
  const need = { folder, what: "The download", bytes: 0, hint };
  const failed = (error: NodeJS.ErrnoException): never => {
    if (!["EEXIST", "ENOTDIR", "EACCES", "EROFS"].includes(`${error.code}`))
      throw translateDiskError(error, need);
    throw new DekuperError("PATH_INVALID", `Cannot write into ${folder}: ${error.code}.`, { cause: error });
  };
  let staged: { readonly file: ResultFile; readonly from: string; readonly to: string }[] = [];
  let [staging, isNewFolder] = ["", false];
  const cleanUp = async (): Promise<void> => {
    if (staging !== "") await rm(staging, { recursive: true, force: true });
    if (isNewFolder) await rmdir(folder).catch(() => undefined); // it has files by now
    [staged, staging] = [[], ""];
  };
  const isInTheWay = async ({ file, from, to }: (typeof staged)[number]): Promise<boolean> => {
    const facts = await lstat(to).catch(() => undefined);
    if (facts !== undefined) return facts.isDirectory() || !(overwrites || (await haveSameBytes(to, from)));
    // A symlink in place of a folder could lead to any of the user's files.
    for (const parent of parentsOf(file.path.slice(OUTPUT_PREFIX.length)))
      if ((await lstat(localPathIn(folder, parent)).catch(() => undefined))?.isDirectory() === false)
        return true;
    return false;
  };
  return {
    selection,
    begin: cleanUp,
    has: async () => false,
    expect: (bytes) => requireDiskSpace(Object.assign(need, { bytes })),
    file: async (file) => {
      if (staging === "") {
        isNewFolder = (await mkdir(folder, { recursive: true }).catch(failed)) !== undefined;
        staging = await mkdtemp(join(folder, ".dekuper-")).catch(failed);
      }
      const from = join(staging, `${staged.length}`);
      staged.push({ file, from, to: localPathIn(folder, file.path.slice(OUTPUT_PREFIX.length)) });
      return openStagedFile(from, failed);
    },
    link: () => undefined,
    makeFolder: () => undefined,
    commit: async () => {
      for (const one of staged)
        if (await isInTheWay(one))
          throw new DekuperError(
            "PATH_INVALID",
            `${printable(one.to)} would replace something else, so nothing was saved.`,
            {
              details: { path: one.to },
              hint: "Move what is there away, or choose another folder.",
            },
          );
      for (const { file, from, to } of staged) {
        if (!overwrites && (await lstat(to).catch(() => undefined))) continue;
        await chmod(from, file.mode);
        if (file.mtime > 0) await utimes(from, file.mtime / 1000, file.mtime / 1000);
        await mkdir(dirname(to), { recursive: true }).catch(failed);
        await rename(from, to).catch(failed);
      }
      await cleanUp();
    },
    abort: cleanUp,
  };
}
