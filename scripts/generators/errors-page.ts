import { globSync, readFileSync } from "node:fs";
import { catalogue, type ErrorEntry } from "../../packages/protocol/src/base/error-catalogue.ts";
import { type GeneratedFile, pageHeader, pathOf } from "./generated-file.ts";

/** The sources in which errors arise. */
const SOURCES = [
  "{packages/{protocol,project,client,tune,provision},cli,devnet/market,lab,oracle}/src/**/*.ts",
  "frontend/{app,features,ui}/**/*.{ts,tsx}",
  "{scripts,packages/machine}/*.mjs",
  "packages/python/dekuper/*.py",
];

/** `docs/reference/errors.md`: one heading for each code, so that a code is also an anchor. */
export const errorsPage: GeneratedFile = {
  path: "docs/reference/errors.md",
  render() {
    const sources = textOf(SOURCES);
    const sections = Object.entries(catalogue).map(([code, entry]) => {
      if (!new RegExp(`\\b${code}\\b`).test(sources))
        throw new Error(`${code} is in the catalogue and arises nowhere`);
      return section(code, entry);
    });
    return `${pageHeader("Errors", "packages/protocol/src/base/error-catalogue.ts")}
The command prints an error on stderr, and with \`--json\` as one JSON value on stdout:
\`{ "error": { "code", "message", "details", "hint", "retryable" } }\`. It exits with 2 for \`USAGE\`, 130 after Ctrl-C, and 1 otherwise.
\`DEKUPER_DEBUG=1\` adds the stack trace. After a *retryable* error, the same call may succeed later.

${sections.join("\n\n")}
`;
  },
};

function section(code: string, { title, hint, retryable }: ErrorEntry): string {
  return `## ${code}\n\n${title}. ${hint}${retryable ? " *Retryable.*" : ""}`;
}

/** Reads all matching sources, without the catalogue itself. */
function textOf(patterns: string[]): string {
  const files = globSync(patterns, { cwd: pathOf(".") }).filter(
    (file) => !file.endsWith("/error-catalogue.ts"),
  );
  return files.map((file) => readFileSync(pathOf(file), "utf8")).join("\n");
}
