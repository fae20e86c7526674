/** Asks TypeScript's language service what an editor shows for the names that a program imports. */
import { join } from "node:path";
import ts from "typescript";

const LIBRARY = /\/node_modules\/(?!@dekuper\/)/;

/** Only lists of exports and files with the tag can deprecate a name. All others count as empty, which saves seconds. */
function read(path: string): string {
  const text = ts.sys.readFile(path) ?? "";
  return /@deprecated|^export (\*|(type )?\{[^}]*\}) from/m.test(text) && !LIBRARY.test(path) ? text : "";
}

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
