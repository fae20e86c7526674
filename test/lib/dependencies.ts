/**
 * Derives the files that a suite depends on by following the references of its test files.
 *
 * It assumes one thing: the product reads neither its tests nor its manual, unless it names such a file. Without that, every suite that
 * loads the command would depend on every file, because the command knows where the checkout is.
 */
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { type Checkout, type FileState, foldersOf, isWithin, RECORD_FILE } from "./checkout.ts";
import { isModule } from "./references.ts";
import { type Suite, startsClusters } from "./suite.ts";

/** Whether a file configures the tools, as the lock file does. Every suite depends on these. */
export const isConfiguration = (file: string): boolean =>
  /(^|\/)(package|tsconfig[\w.]*)\.json$/.test(file) ||
  /^(\.[^/]+|[^/]+\.(jsonc?|config\.\w+|work))$/.test(file);

/** `contracts/test/` is not among them: the local market deploys its token. */
export const isTestCode = (file: string): boolean => /^(?!contracts\/)(.*\/)?test\/|_test\.go$/.test(file);

const isManual = (file: string): boolean => /^docs\/|^(?!examples\/).*\.md$/.test(file);

/** What runs suites and drives markets. The quick and CI tiers try it with every change. */
const isHarness = (file: string): boolean => isWithin(file, "test/kit") || isWithin(file, "test/lib");

/** Whoever names a package's folder means its product, not its tests. */
const withoutTestsBelow = (path: string, files: readonly string[]): readonly string[] =>
  isTestCode(`${path}/`) ? files : files.filter((file) => file === path || !isTestCode(file));

export class Dependencies {
  readonly files: ReadonlyMap<string, FileState>;
  /** The folders of the npm packages. */
  readonly workspaces: string[] = [];
  /** For each file itself, and for each folder all files below it. */
  readonly #contents = new Map<string, string[]>();
  /** The path behind each specifier of a workspace. */
  readonly #exports = new Map<string, string>();
  readonly #direct = new Map<string, readonly string[]>();

  /** Undefined outside of a git repository. References to the `deleted` files count as if those were still there. */
  static of(checkout: Checkout, deleted: readonly string[] = []): Dependencies | undefined {
    const files = checkout.snapshot();
    return files && new Dependencies(checkout.root, files, deleted);
  }

  private constructor(root: string, files: ReadonlyMap<string, FileState>, deleted: readonly string[]) {
    this.files = files;
    for (const file of [...files.keys(), ...deleted]) {
      for (const path of [file, ...foldersOf(file)]) {
        if (!this.#contents.has(path)) this.#contents.set(path, []);
        this.#contents.get(path)?.push(file);
      }
      if (file.endsWith("/package.json") && files.has(file) && !isTestCode(file))
        this.#addWorkspace(root, file);
    }
  }

  /** Every file whose change could alter the suite's result. For a command without test files, such as a linter, that is all of them. */
  inputsOf(suite: Pick<Suite, "files" | "needs">): string[] {
    const known = this.knownInputsOf(suite);
    const mayReadAnything = (file: string) => !this.isProduct(file) && this.#pathsOf(file).includes(".");
    const isUnbounded =
      suite.files === undefined || [...this.#reachedFrom(suite.files)].some(mayReadAnything);
    return this.#filesIn(".").filter(
      (file) => file !== RECORD_FILE && (isUnbounded || known.has(file) || isWithin(file, "test/lib")),
    );
  }

  /** The inputs that the suite is seen to use, without those that a test might find under a computed name. */
  knownInputsOf(suite: Pick<Suite, "files" | "needs">): Set<string> {
    const reached = this.#reachedFrom(suite.files);
    const usesWholeProduct =
      startsClusters(suite) ||
      [...reached].some((file) => this.#pathsOf(file).includes(".") && this.isProduct(file));
    for (const file of this.#filesIn(".")) {
      const isCompiled = file.endsWith(".sol") && suite.needs?.includes("contracts");
      if (isConfiguration(file) || isCompiled || (usesWholeProduct && !isTestCode(file) && !isManual(file)))
        reached.add(file);
    }
    return reached;
  }

  /**
   * The files whose change makes a slow suite stale: its subject, and its own tests with the data, pages and scripts that they name.
   * Without a subject, these are all its known inputs.
   */
  testedBy(suite: Pick<Suite, "command" | "files" | "needs" | "subject">): Set<string> {
    const { command, files = command.filter((word) => this.files.has(word)), subject } = suite;
    if (subject === undefined) return this.knownInputsOf({ ...suite, files });
    const tested = new Set(files);
    for (const file of tested) {
      const named = this.#pathsOf(file).flatMap((path) => withoutTestsBelow(path, this.#resolve(path, file)));
      for (const next of [...named, ...this.#packageOf(file)])
        if (!this.isProduct(next) && !isHarness(next) && next !== RECORD_FILE) tested.add(next);
    }
    for (const path of subject)
      for (const file of withoutTestsBelow(path, this.#filesIn(path))) tested.add(file);
    return tested;
  }

  /** The test, and the modules of test code that it loads or starts. */
  helpersOf(test: string): Set<string> {
    const helpers = new Set([test]);
    for (const file of helpers)
      for (const path of this.files.get(file)?.references.paths ?? [])
        if (isModule(path) && isTestCode(path)) helpers.add(path);
    return helpers;
  }

  /** Whether it is the source of an npm package, and not a test or a script. */
  isProduct(file: string): boolean {
    return !isTestCode(file) && this.workspaces.some((folder) => isWithin(file, folder));
  }

  #reachedFrom(files: readonly string[] = []): Set<string> {
    const reached = new Set(files);
    for (const file of reached) for (const next of this.#directOf(file)) reached.add(next);
    return reached;
  }

  #directOf(file: string): readonly string[] {
    const direct = this.#direct.get(file) ?? [
      ...this.#pathsOf(file).flatMap((path) => this.#resolve(path, file)),
      ...this.#packageOf(file),
    ];
    this.#direct.set(file, direct);
    return direct;
  }

  #pathsOf(file: string): string[] {
    const { paths = [], mentions = [], packages = [] } = this.files.get(file)?.references ?? {};
    const exported = packages.flatMap(
      (name) =>
        this.#exports.get(name) ?? this.#exports.get(`${/^(@[^/]+\/)?[^/]*/.exec(name)?.[0]}/*`) ?? [],
    );
    // Tests and scripts run in the checkout, and the product in its user's folder.
    return [...paths, ...exported, ...(this.isProduct(file) ? [] : mentions)];
  }

  #resolve(path: string, from: string): readonly string[] {
    if (path === ".") return [];
    // Bundlers and `require` add the extension themselves.
    if (!this.#contents.has(path))
      return [".ts", ".tsx", ".js", ".json"].flatMap((end) => this.#filesIn(path.replace(/\.js$/, "") + end));
    const files = this.#filesIn(path);
    return this.isProduct(from)
      ? files.filter((file) => file === path || !(isTestCode(file) || isManual(file)))
      : files;
  }

  /** A Go test depends on its whole module, which holds all that it can import or embed. Other languages load their neighbours. */
  #packageOf(file: string): readonly string[] {
    if (/\.(py|sh|c)$/.test(file))
      return this.#filesIn(posix.dirname(file)).filter((other) => !isModule(other) && !isManual(other));
    const module =
      file.endsWith("_test.go") &&
      foldersOf(file).find((folder) => this.files.has(posix.join(folder, "go.mod")));
    return module ? this.#filesIn(module) : [];
  }

  #filesIn(path: string): readonly string[] {
    return this.#contents.get(path) ?? [];
  }

  #addWorkspace(root: string, manifest: string): void {
    const folder = posix.dirname(manifest);
    const { name, exports = {} } = readManifest(join(root, manifest));
    this.workspaces.push(folder);
    this.#exports.set(`${name}/*`, folder);
    for (const [subpath, target] of Object.entries(exports))
      if (typeof target === "string" && !subpath.includes("*"))
        this.#exports.set(posix.join(`${name}`, subpath), posix.join(folder, target));
  }
}

function readManifest(path: string): { name?: string; exports?: object } {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return {}; // Every suite depends on this file, and those that load it report what is wrong with it.
  }
}
