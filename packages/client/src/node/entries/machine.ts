export { configFolder, runsFolder, stateFolder } from "../state-folder.ts";
