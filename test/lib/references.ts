/**
 * Finds the paths that a source file refers to: what it imports, starts and reads. It errs toward too many.
 * A path that is partly computed counts as its known folder, and one that cannot be followed as the whole checkout.
 */
import { createRequire } from "node:module";
import { posix } from "node:path";
import type TypeScript from "typescript";

/** Paths are relative to the checkout, which itself is ".". They need not exist. */
export interface References {
  /** Files and folders that it finds from its own location. */
  readonly paths: string[];
  /** Words in its strings that would be paths if they were taken from the working folder. */
  readonly mentions: string[];
  /** Module specifiers that are not relative, such as `@dekuper/client/node`. */
  readonly packages: string[];
  /** The names of the values that it imports. */
  readonly importedNames: string[];
  /** The names of the values that it declares and exports. */
  readonly exportedNames: string[];
}

export const isModule = (file: string): boolean => /\.[cm]?[jt]sx?$/.test(file);
export const isSourceCode = (file: string): boolean => isModule(file) || /\.(go|mod|py|sh|c|h)$/.test(file);

export function referencesIn(file: string, text: string): References {
  const { paths, mentions, packages, ...names } = (isModule(file) ? inModule : inOtherCode)(file, text);
  const normalized = (all: string[]) => [...new Set(all.map((path) => posix.join(path, ".")))];
  return {
    paths: normalized(paths.map((path) => (/^\.\.(\/\.\.)*\/?$/.test(path) ? "." : path))),
    mentions: normalized(mentions),
    packages: [...new Set(packages)],
    ...names,
  };
}

/** Finds only the paths that leave the file's folder. Its own package is an input anyway. */
function inOtherCode(file: string, text: string): References {
  const upward = text.match(/(?<![\w.])\.\.\/[\w./-]*/g) ?? [];
  const parents = [...text.matchAll(/\(__file__\)(?:\.resolve\(\))?\.parent((?:\.parent\b)+)/g)].map(
    ([, steps = ""]) => steps.replaceAll(".parent", "../"),
  );
  const climbsInSteps = /Join\([^)\n]*"\.\."|__file__.*(parents|"\.\.")|dirname.*dirname.*__file__/.test(
    text,
  );
  const paths = [...upward, ...parents].map((path) => posix.join(posix.dirname(file), path));
  return {
    paths: climbsInSteps ? [...paths, "."] : paths,
    mentions: [],
    packages: [],
    importedNames: [],
    exportedNames: [],
  };
}

/** Stands for the computed part of a string. As in a glob, the folder before it is all that is known. */
const COMPUTED = "*";
const knownPart = (path: string): string => path.replace(/[^/]*[*{].*$/s, "");

/** Functions of `node:fs` and `node:path` whose first argument is a path. */
const TAKES_PATH = /^(join|resolve|read|readFile|readdir|open|opendir|glob|cp|copyFile|stat|exists)(Sync)?$/;

function inModule(file: string, text: string): References {
  // The compiler takes half a second to load, and most test runs find all references in the cache.
  const ts: typeof TypeScript = createRequire(import.meta.url)("typescript");
  type Node = TypeScript.Node;
  const found: References = { paths: [], mentions: [], packages: [], importedNames: [], exportedNames: [] };
  const folder = posix.dirname(file);
  const ownLocation = new Map([
    ...["import.meta.url", "import.meta.filename", "__filename"].map((name) => [name, file] as const),
    ...["import.meta.dirname", "__dirname"].map((name) => [name, folder] as const),
  ]);
  /** The top-level constants that hold a path. They count where they are used. */
  const constants = new Map<string, string>();
  /** Other variables that hold a path. They count where they are declared. */
  const pathVariables = new Set<string>();

  function stringOf(node: Node | undefined): string {
    if (node && ts.isStringLiteralLike(node)) return node.text;
    if (!node || !ts.isTemplateExpression(node)) return COMPUTED;
    return [node.head, ...node.templateSpans.map(({ literal }) => literal)]
      .map((part) => part.text)
      .join(COMPUTED);
  }

  function callOf(node: Node): { name?: string; args: readonly Node[] } {
    if (!ts.isCallExpression(node) && !ts.isNewExpression(node)) return { args: [] };
    const name = node.expression.getText().replace(/^(path|posix|fs)\./, "");
    return { name, args: node.arguments ?? [] };
  }

  /** The path that an expression builds from the module's own location, if it does. */
  function pathOf(node: Node | undefined): string | undefined {
    if (node === undefined) return undefined;
    if (ts.isIdentifier(node)) return constants.get(node.text) ?? ownLocation.get(node.text);
    if (ts.isPropertyAccessExpression(node)) {
      if (ts.isMetaProperty(node.expression)) return ownLocation.get(node.getText());
      return ["href", "pathname"].includes(node.name.text) ? pathOf(node.expression) : undefined;
    }
    const { name, args } = callOf(node);
    const base = pathOf(args[name === "URL" ? 1 : 0]);
    if (base === undefined) return undefined;
    if (name === "fileURLToPath" || name === "pathToFileURL") return base;
    if (name === "dirname") return posix.dirname(base);
    if (name === "join" || name === "resolve") return below(base, args.slice(1).map(stringOf).join("/"));
    if (name !== "URL") return undefined;
    const relative = stringOf(args[0])
      .replace(/\?.*/, "")
      .replace(/(^|\/)\.\.?$/, "$&/");
    return below(base.endsWith("/") ? base : posix.dirname(base), relative);
  }

  /** A wholly computed path from the module's own folder often begins with "..". */
  const below = (base: string, relative: string): string =>
    base === folder && relative.startsWith(COMPUTED) ? COMPUTED : posix.join(base, relative);

  function addImport(specifier: string): void {
    if (!specifier.startsWith(".")) found.packages.push(specifier);
    else found.paths.push(knownPart(posix.join(folder, specifier.replace(/\?.*/, ""))));
  }

  function visitImport(node: TypeScript.ImportDeclaration | TypeScript.ExportDeclaration): void {
    const clause = ts.isImportDeclaration(node) ? node.importClause : node;
    if (clause?.isTypeOnly) return;
    addImport(stringOf(node.moduleSpecifier));
    const names = ts.isImportDeclaration(node) ? node.importClause?.namedBindings : node.exportClause;
    for (const { isTypeOnly, propertyName, name } of names && "elements" in names ? names.elements : [])
      if (!isTypeOnly) found.importedNames.push((propertyName ?? name).text);
  }

  /** A string may be a path, a package's name, or a script or command line that contains some. */
  function visitString(value: string): void {
    for (const word of value.length > 10_000 ? [] : value.split(/[\s"'`=:;()]+/)) {
      if (/^@[\w-]+\//.test(word)) found.packages.push(word);
      else if (/^\.\.?\/.*\.\w+$/.test(word) && !word.includes(COMPUTED)) addImport(word);
      if (/^(\.\/)?\.?\w[\w-]*[/.]/.test(word) && /\w/.test(posix.normalize(knownPart(word))))
        found.mentions.push(knownPart(word));
    }
  }

  /** Whether a computed specifier is a path or URL that counts where it is built. */
  function isAccountedFor(specifier: Node | undefined): boolean {
    const code = specifier?.getText().replace(/\.href$/, "") ?? "";
    return pathOf(specifier) !== undefined || pathVariables.has(code) || /^new URL\("\w/.test(code);
  }

  function visitCall(name: string, args: readonly Node[], call: Node): void {
    const [first] = args;
    if (/^(import|require|import\.meta\.resolve|require\.resolve|createRequire\(.*)$/.test(name)) {
      if (stringOf(first) !== COMPUTED) addImport(stringOf(first));
      else if (!isAccountedFor(first)) found.paths.push(".");
    }
    if (name === "process.cwd") found.mentions.push(".");
    // A promise's `resolve` and a test's own `read` are not imported.
    const isOwnFunction =
      /^(resolve|read|open)$/.test(name) &&
      call.getText().startsWith(name) &&
      !found.importedNames.includes(name);
    if (!TAKES_PATH.test(name) || isOwnFunction || first === undefined) return;
    if (name.startsWith("glob") && /\bcwd\b/.test(args[1]?.getText() ?? "")) return;
    // In `join(root, "docs")`, another module says what `root` is.
    const isFromImport = ts.isIdentifier(first) && found.importedNames.includes(first.text);
    const parts = /^(join|resolve)$/.test(name) ? args.slice(Number(isFromImport)) : [first];
    const path = parts.map(stringOf).join("/");
    if (isFromImport && path.startsWith("..")) found.paths.push(".");
    else if (knownPart(path) !== "" || ts.isStringLiteralLike(first)) found.mentions.push(knownPart(path));
  }

  function visit(node: Node): void {
    if (ts.isImportDeclaration(node) || (ts.isExportDeclaration(node) && node.moduleSpecifier)) {
      visitImport(node);
      return;
    }
    if (privateConstants.has(node)) return;
    const path = pathOf(node);
    if (path !== undefined) {
      if (ts.isVariableDeclaration(node.parent)) pathVariables.add(node.parent.name.getText());
      // Whoever is handed the module's own location, or a path in a variable, may climb up from it.
      const mayClimb = ts.isVariableDeclaration(node.parent) && /["`/]\.\.["`/]/.test(usesOf(node.parent));
      found.paths.push(path === file || path === folder || mayClimb ? "." : knownPart(path));
      return;
    }
    const { name, args } = callOf(node);
    if (name === "createRequire" || name === "extname") return;
    if (name !== undefined) visitCall(name, args, node);
    if (ts.isMetaProperty(node) && !ts.isPropertyAccessExpression(node.parent)) found.paths.push(".");
    if (
      ts.isPropertyAssignment(node) &&
      node.name.getText() === "cwd" &&
      ts.isStringLiteral(node.initializer)
    )
      found.mentions.push(node.initializer.text);
    if (ts.isStringLiteralLike(node) || ts.isTemplateExpression(node)) visitString(stringOf(node));
    // In `options.root` and `{ root: 1 }`, the name is no use of a constant.
    const label =
      ts.isPropertyAccessExpression(node) || ts.isPropertyAssignment(node) ? node.name : undefined;
    ts.forEachChild(node, (child) => (child === label ? undefined : visit(child)));
  }

  /** The later lines that contain a variable's name. */
  const usesOf = ({ name, end }: TypeScript.VariableDeclaration): string =>
    text
      .slice(end)
      .split("\n")
      .filter((line) => line.includes(name.getText()))
      .join("\n");

  const options = {
    languageVersion: ts.ScriptTarget.Latest,
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  };
  const source = ts.createSourceFile(file, text, options, true);
  const privateConstants = new Set<Node>();
  for (const { declarationList, modifiers } of source.statements.filter(ts.isVariableStatement)) {
    for (const declaration of declarationList.declarations) {
      const path = pathOf(declaration.initializer);
      if (path === undefined || !ts.isIdentifier(declaration.name)) continue;
      constants.set(declaration.name.text, path);
      if (modifiers === undefined) privateConstants.add(declaration);
    }
  }
  const declarations = source.statements.flatMap((statement): readonly TypeScript.NamedDeclaration[] => {
    if (ts.isVariableStatement(statement)) return statement.declarationList.declarations;
    return ts.isFunctionDeclaration(statement) || ts.isClassDeclaration(statement) ? [statement] : [];
  });
  for (const declaration of declarations)
    if (declaration.name && ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Export)
      found.exportedNames.push(declaration.name.getText());
  visit(source);
  return found;
}
