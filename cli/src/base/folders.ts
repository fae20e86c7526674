export { configFolder, runsFolder, stateFolder } from "@dekuper/client/machine";
