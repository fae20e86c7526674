export { configFolder, runsFolder, stateFolder } from "@dekuper/client/node/internal/machine";
