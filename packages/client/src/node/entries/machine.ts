export { identify, isAlive, type ProcessIdentity } from "../processes.ts";
export { configFolder, runsFolder, stateFolder } from "../state-folder.ts";
