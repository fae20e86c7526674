export { unsetVariablesIn } from "../base/shell-variables.ts";
export { absentGpuFindings } from "../command/absent-gpus.ts";
export { quotedArgument, splitAtArguments } from "../command/command-text.ts";
export {
  ACTIVATE,
  INSTALLER,
  installerArgumentsIn,
  withoutInstaller,
  withPrelude,
  withRebuild,
} from "../command/installer.ts";
export { interpreterPrefixFor, scriptCommand } from "../command/interpreter.ts";
export { allowlistEntryFor } from "../command/possible-network.ts";
export { SCRIPT_EXTENSION } from "../command/script-search.ts";
export { SLURM_EXTENSION } from "../command/slurm-detection.ts";
export {
  findCommandSources,
  importsDekuperTorch,
  readCommandSources,
  readReferencedScripts,
} from "../command/sources.ts";
export {
  commandOf,
  hasSweepPlaceholder,
  restartCommandOf,
  type SweptNames,
  withArguments,
  withCommandLine,
  withOverrides,
} from "../command/task-command.ts";
export { jobCommandsOf, MAX_LIST_MIB } from "../inference/lists/jobs.ts";
