/** Reads what a version offers to programs from that version's own code. Each function returns facts for a snapshot. */
import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Command } from "commander";
import ts from "typescript";
import { pathIn } from "./layout.ts";
import type { Version } from "./version.ts";

/** The folders of the published packages. */
const PACKAGES = ["packages/protocol", "packages/client", "oracle", "cli"];

const load = <Module>({ folder }: Version, path: string): Promise<Module> =>
  import(pathToFileURL(join(folder, pathIn(folder, path))).href);
const readJson = <Value>({ folder }: Version, path: string): Value =>
  JSON.parse(readFileSync(join(folder, pathIn(folder, path)), "utf8"));

/** Parses each file once for all programs, and without its comments: most of them are the types of libraries. */
const host = ts.createCompilerHost({});
host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone;
const parsed = new Map<string, ts.SourceFile | undefined>();
const parse = host.getSourceFile;
host.getSourceFile = (file, ...rest) => {
  if (!parsed.has(file)) parsed.set(file, parse(file, ...rest));
  return parsed.get(file);
};

const programs = new Map<string, ts.Program>();

/** Reads source files with the compiler, once for each list. */
function compile(
  { folder }: Version,
  paths: readonly string[],
): { checker: ts.TypeChecker; exportsIn(path: string): ts.Symbol[] } {
  const options = { module: ts.ModuleKind.NodeNext, target: ts.ScriptTarget.ESNext, strict: true, types: [] };
  const files = paths.map((path) => join(folder, pathIn(folder, path)));
  const program = programs.get(files.join()) ?? ts.createProgram(files, options, host);
  programs.set(files.join(), program);
  const checker = program.getTypeChecker();
  const exportsIn = (path: string): ts.Symbol[] => {
    const source = program.getSourceFile(join(folder, pathIn(folder, path)));
    const module = source && checker.getSymbolAtLocation(source);
    return module ? checker.getExportsOfModule(module) : [];
  };
  return { checker, exportsIn };
}

/** The programs of the packages, and each entry point's values, types and members of types. A new snapshot takes only what is promised. */
export async function exportsOf(version: Version, { isPromisedOnly = false } = {}): Promise<string[]> {
  type Manifest = { name: string; bin?: object; exports?: Record<string, string> };
  const manifests = PACKAGES.map((at) => ({ at, ...readJson<Manifest>(version, `${at}/package.json`) }));
  const entries = manifests.flatMap(({ at, name, exports = {} }) =>
    Object.entries(exports).map(([subpath, file]) => ({
      name: name + subpath.slice(1),
      path: join(at, file),
    })),
  );
  const { checker, exportsIn } = compile(
    version,
    entries.map(({ path }) => path),
  );
  const facts = manifests.flatMap(({ name, bin = {} }) =>
    Object.keys(bin).map((each) => `${name}: program ${each}`),
  );
  for (const { name, path } of entries) {
    if (isPromisedOnly && name.endsWith("/internal")) continue;
    for (const value of Object.keys(await load<object>(version, path))) facts.push(`${name}: value ${value}`);
    for (const symbol of exportsIn(path))
      facts.push(...typeFacts(checker, symbol, isPromisedOnly).map((fact) => `${name}: type ${fact}`));
  }
  return facts;
}

/** An exported type with the public members that Dekuper's own sources declare. Empty for a mere value. */
function typeFacts(checker: ts.TypeChecker, exported: ts.Symbol, isPromisedOnly: boolean): string[] {
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  if (!(symbol.flags & ts.SymbolFlags.Type)) return [];
  const isPublic = (declaration: ts.Declaration): boolean =>
    !declaration.getSourceFile().isDeclarationFile &&
    !(
      isPromisedOnly &&
      declaration.getFullText().slice(0, declaration.getLeadingTriviaWidth()).includes("@internal")
    ) &&
    !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier);
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  const members = (type.isUnion() ? type.types : [type]).flatMap((each) =>
    each.isStringLiteral()
      ? [` "${each.value}"`]
      : checker
          .getPropertiesOfType(each)
          .filter(({ name, declarations }) => /^[a-z]/i.test(name) && declarations?.some(isPublic))
          .map(({ name }) => `.${name}`),
  );
  return ["", ...members].map((member) => exported.name + member);
}

/** Answers that no tour collects, with their types: the demo makes its own market, and the doctor probes other hosts. */
const DECLARED_ANSWERS = [
  { command: "demo", path: "devnet/market/src/demo/result.ts", type: "DemoResult" },
  { command: "node doctor", path: "oracle/src/monitoring/doctor/doctor.ts", type: "DoctorReport" },
] as const;

async function declaredKeysOf(version: Version): Promise<string[]> {
  const { checker, exportsIn } = compile(
    version,
    DECLARED_ANSWERS.map(({ path }) => path),
  );
  const keysIn = (type: ts.Type, path: string): string[] => {
    if (type.isUnion()) return type.types.flatMap((each) => keysIn(each, path));
    if (checker.isArrayLikeType(type))
      return keysIn(type.getNumberIndexType() ?? checker.getNeverType(), `${path}[]`);
    if (type.isIntersection()) return type.types.flatMap((each) => keysIn(each, path));
    if (!(type.flags & ts.TypeFlags.Object)) return [];
    return type.getProperties().flatMap((member) => {
      const key = `${path}.${member.name}`;
      return [key, ...keysIn(checker.getTypeOfSymbol(member), key)];
    });
  };
  return DECLARED_ANSWERS.flatMap(({ command, path, type }) =>
    exportsIn(path)
      .filter(({ name }) => name === type)
      .flatMap((symbol) => keysIn(checker.getDeclaredTypeOfSymbol(symbol), `${command}: `)),
  );
}

/** Each command with the numbers of arguments that it takes, its flags, and their defaults. */
async function commandsOf(version: Version): Promise<string[]> {
  const { buildProgram } = await load<typeof import("../../cli/src/program/program.ts")>(
    version,
    "cli/src/program/program.ts",
  );
  const { runtimeOf } = await load<typeof import("../../cli/src/context/handler.ts")>(
    version,
    "cli/src/context/handler.ts",
  );
  const factsOf = (command: Command, name: string): string[] => {
    const args = command.registeredArguments;
    const counts = [...Array(args.length + 1).keys()].slice(args.filter(({ required }) => required).length);
    const flags = command.options.flatMap(({ long, short, required, optional, variadic, defaultValue }) =>
      [long, short].flatMap((flag) =>
        flag === undefined
          ? []
          : [
              ...(required ? [] : [flag]),
              ...(required || optional ? [`${flag} VALUE`] : []),
              ...(variadic ? [`${flag} VALUE...`] : []),
              ...(defaultValue === undefined ? [] : [`${flag} is ${defaultValue} by default`]),
            ],
      ),
    );
    return [
      ...counts.map((count) => name + " ARGUMENT".repeat(count)),
      ...(args.at(-1)?.variadic ? [`${name} ARGUMENT...`] : []),
      ...flags.map((flag) => `${name} ${flag}`),
      ...command.commands.flatMap((child) => factsOf(child, `${name} ${child.name()}`)),
    ];
  };
  return factsOf(buildProgram(runtimeOf(AbortSignal.abort())), "dekuper");
}

async function errorCodesOf(version: Version): Promise<string[]> {
  const { catalogue } = await load<typeof import("@dekuper/protocol")>(
    version,
    "packages/protocol/src/index.ts",
  );
  return Object.keys(catalogue);
}

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | boolean;
  readonly items?: JsonSchema;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
}

/** Each field of a task file, with the types and the choices that it takes, and whether it can be left out. */
async function taskFieldsOf(version: Version): Promise<string[]> {
  const factsOf = (schema: JsonSchema, path: string): string[] => [
    ...[schema.type ?? []].flat().map((type) => `${path} takes ${type}`),
    ...[schema.enum ?? schema.const ?? []].flat().map((choice) => `${path} takes ${JSON.stringify(choice)}`),
    ...[...(schema.anyOf ?? []), ...(schema.oneOf ?? [])].flatMap((each) => factsOf(each, path)),
    ...(schema.items ? factsOf(schema.items, `${path}[]`) : []),
    ...(typeof schema.additionalProperties === "object"
      ? factsOf(schema.additionalProperties, `${path}.*`)
      : []),
    ...Object.entries(schema.properties ?? {}).flatMap(([key, field]) => [
      ...(schema.required?.includes(key) ? [] : [`${path}.${key} is optional`]),
      ...factsOf(field, `${path}.${key}`),
    ]),
  ];
  return factsOf(readJson(version, "packages/protocol/task.schema.json"), "task");
}

/** Each key of node.yaml with its variable, and whether it can be left out. */
async function nodeSettingsOf(version: Version): Promise<string[]> {
  type Settings = typeof import("../../oracle/src/config/settings.ts");
  const { oracleSettings } = await load<Settings>(version, "oracle/src/config/settings.ts");
  return oracleSettings().flatMap(({ key, environment, required }) => [
    `${key} is set by ${environment}`,
    ...(required ? [] : [`${key} is optional`]),
  ]);
}

/** The app's routes, which Next.js takes from the names of folders and files. */
async function routesOf({ folder }: Version): Promise<string[]> {
  const files = globSync("**/{page.tsx,route.ts}", { cwd: join(folder, "frontend/app") });
  const pages = globSync("**/[!_]*.tsx", { cwd: join(folder, "frontend/pages") });
  return [
    ...files.map((file) => dirname(`/${file}`)),
    ...pages.map((file) => `/${file.replace(/(\/?index)?\.tsx$/, "")}`),
  ].map((route) => route.replace(/\[\w+\]/g, "*"));
}

/** The snapshots that need no market, by name. */
export const surfaces: Readonly<Record<string, (version: Version) => Promise<string[]>>> = {
  exports: exportsOf,
  commands: commandsOf,
  "declared-keys": declaredKeysOf,
  "error-codes": errorCodesOf,
  "task-fields": taskFieldsOf,
  "node-settings": nodeSettingsOf,
  routes: routesOf,
};
