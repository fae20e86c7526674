export { type SetupAdditions, withSetupAdditions } from "../inference/packages/additions.ts";
export {
  distributionOf,
  isStdlibModule,
  isWellKnownPackage,
  packageProviding,
} from "../inference/packages/import-names.ts";
export { modulesIn } from "../inference/packages/local-packages.ts";
export {
  findPath,
  OUTSIDE_FOLDER,
  parseLocalRequirement,
  pathIn,
} from "../inference/packages/local-paths.ts";
export { findPackageRemedy } from "../inference/packages/remedies.ts";
export { isPackageFile } from "../inference/packages/unused-files.ts";
export { normalizePackageName } from "../inference/packages/versions.ts";
