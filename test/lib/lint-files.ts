/** Lints some files of the languages in test/lint: `node test/lib/lint-files.ts FILE...`. */
import { resolve } from "node:path";
import { languageOf } from "../lint/files.ts";
import { lint } from "../lint/linters.ts";

const files = process.argv.slice(2);
const languages = new Set(files.flatMap((file) => languageOf(resolve(file)) ?? []));
const findings = [...languages].flatMap((language) => lint(process.cwd(), language, files));
for (const finding of findings) console.log(finding);
process.exitCode = findings.length === 0 ? 0 : 1;
