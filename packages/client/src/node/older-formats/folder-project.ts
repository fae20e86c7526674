import { basename, resolve } from "node:path";

/** Returns the default project name that releases up to 0.2.0 gave a task file in this folder. Its volumes still have it. */
export const folderProjectOf = (folder: string): string => basename(resolve(folder)).slice(0, 63) || "root";
