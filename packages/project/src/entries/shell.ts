export { argumentsOf, parseShell, shellQuoted } from "../base/shell-syntax.ts";
