/** Asks TypeScript's language service what an editor shows for the names that a program imports. */
import { join } from "node:path";
import ts from "typescript";

/** The types of libraries take seconds to read, and decide nothing here. */
const LIBRARY = /\/node_modules\/(?!@dekuper\/)/;

/**
 * Opens a program in `folder` with these imports. Returns the names that the editor strikes through, such
 * as `@dekuper/client: stopRun`, each with the notice in its tooltip.
 */
export function deprecationsOf(
  folder: string,
  imports: readonly (readonly [entry: string, name: string])[],
): Map<string, string> {
  const file = join(folder, "program.mts");
  const lines = imports.map(([entry, name], line) => `import { ${name} as name${line} } from "${entry}";`);
  const read = (path: string) => (LIBRARY.test(path) ? "" : (ts.sys.readFile(path) ?? ""));
  const service = ts.createLanguageService({
    ...ts.sys,
    useCaseSensitiveFileNames: () => true,
    getCompilationSettings: () => ({ module: ts.ModuleKind.NodeNext, noLib: true, types: [] }),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    getScriptFileNames: () => [file],
    getScriptVersion: () => "1",
    getScriptSnapshot: (path) => ts.ScriptSnapshot.fromString(path === file ? lines.join("\n") : read(path)),
  });
  const notices = new Map<string, string>();
  for (const { reportsDeprecated, file: source, start, length } of service.getSuggestionDiagnostics(file)) {
    if (!reportsDeprecated) continue;
    const { tags = [] } = service.getQuickInfoAtPosition(file, start + length - 1) ?? {};
    const { line } = source.getLineAndCharacterOfPosition(start);
    notices.set(
      `${imports[line]?.join(": ")}`,
      ts.displayPartsToString(tags.find(({ name }) => name === "deprecated")?.text),
    );
  }
  return notices;
}
