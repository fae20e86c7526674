import { sep } from "node:path";

/** Tells whether an absolute path is `folder` itself or inside it. */
export const isWithin = (path: string, folder: string): boolean =>
  path === folder || path.startsWith(folder.endsWith(sep) ? folder : folder + sep);
