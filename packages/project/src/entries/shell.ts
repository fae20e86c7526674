export { argumentsOf, parseShell } from "../base/shell-syntax.ts";
