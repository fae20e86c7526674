export { localWarnings, readLayout } from "./survey.ts";
