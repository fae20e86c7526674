export {
  isWithinFolder,
  type NamedPath,
  pathsInCode,
  pathsInCommand,
  resolveInPod,
  startFolderOf,
} from "../inference/named-paths.ts";
export { findPathUsage, type PathUsage, type PathUse } from "../inference/path-uses/path-uses.ts";
export type { LabFolders, SharedLink, WorkstationPaths } from "../inference/shared/lab-folders.ts";
export { sharedFoldersFor } from "../inference/shared/plan.ts";
export {
  canHaveStandIns,
  carriedPythonPathOf,
  type LocalLayout,
  sharedLinkLinesOf,
  withEarlierStandIns,
} from "../inference/stand-ins.ts";
export { gitIgnoredInputWarnings, resolveCommandPaths } from "../inference/typed-paths.ts";
export { readUsageWithTargets } from "../inference/usage.ts";
