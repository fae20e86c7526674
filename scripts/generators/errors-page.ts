import { globSync, readFileSync } from "node:fs";
import { catalogue, type ErrorEntry } from "../../packages/protocol/src/base/error-catalogue.ts";
import { type GeneratedFile, pageHeader, pathOf } from "./generated-file.ts";

/** The parts in which errors arise, with the patterns of their sources. */
const parts: readonly (readonly [part: string, sources: string])[] = [
  ["all parts", "packages/protocol/src/**/*.ts"],
  ["the SDK of command and dApp", "packages/client/src/**/*.ts"],
  ["the command", "{cli,devnet/market}/src/**/*.ts"],
  ["the dApp", "frontend/{app,features,ui}/**/*.{ts,tsx}"],
  ["the oracle", "oracle/src/**/*.ts"],
  ["set-up", "scripts/setup.mjs"],
];

/** `docs/errors.md`: one heading for each code, so that a code is also an anchor. */
export const errorsPage: GeneratedFile = {
  path: "docs/errors.md",
  render() {
    const sources = parts.map(([part, pattern]) => [part, textOf(pattern)] as const);
    const sections = Object.entries(catalogue).map(([code, entry]) => {
      const named = new RegExp(`\\b${code}\\b`);
      const origins = sources.filter(([, text]) => named.test(text)).map(([part]) => part);
      if (origins.length === 0) throw new Error(`${code} is in the catalogue and arises nowhere`);
      return section(code, entry, origins);
    });
    return `${pageHeader("Errors", "packages/protocol/src/base/error-catalogue.ts")}
Each error has one of these codes, a message, details, and a hint. The command prints it on stderr, and with \`--json\` as one JSON value on stdout:
\`{ "error": { "code", "message", "details", "hint", "retryable" } }\`. Its exit code is 2 for \`USAGE\`, 130 after Ctrl-C, else 1.
\`DEKUPER_DEBUG=1\` adds the stack trace.

${sections.join("\n\n")}
`;
  },
};

function section(code: string, { title, hint, retryable }: ErrorEntry, origins: readonly string[]): string {
  const waiting = retryable ? "may help: the same call can succeed later." : "does not help.";
  return `## ${code}

${title}.

- **What to do:** ${hint}
- **Waiting** ${waiting}
- **Arises in** ${origins.join(", ")}.`;
}

/** Reads all matching sources, without the catalogue itself. */
function textOf(pattern: string): string {
  const files = globSync(pattern, { cwd: pathOf(".") }).filter(
    (file) => !file.endsWith("/error-catalogue.ts"),
  );
  return files.map((file) => readFileSync(pathOf(file), "utf8")).join("\n");
}
