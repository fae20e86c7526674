// Internal: what the command needs before it loads the rest of this package.

/** @internal */
export { identify, isAlive, type ProcessIdentity } from "./processes.ts";
/** @internal */
export { configFolder, runsFolder, stateFolder } from "./state-folder.ts";
