export {
  baseNameOf,
  below,
  folderAndAncestors,
  folderOf,
  joinPaths,
  normalizePath,
  parentsOf,
} from "../base/paths.ts";
export {
  type InstalledPackage,
  type ProjectFiles,
  projectFromFileList,
  type ResolvedPath,
} from "../base/project-files.ts";
