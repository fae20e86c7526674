import { mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { KubernetesError } from "../errors.ts";
import { runCommand } from "../machine/command.ts";
import { type Progress, tellEachSecond } from "../progress.ts";
import { type BinaryRecipe, buildArguments, listArguments } from "./binary-recipes.ts";
import type { BuildProgress, GoPackage } from "./build-progress.ts";

/** Lines of a failed build's output that its error shows. */
const LINES_OF_ERROR = 20;

export interface GoOptions {
  readonly onProgress: Progress;
  readonly signal: AbortSignal | undefined;
  /** Folder for the compiler's temporary files, which remain if the compiler is killed. */
  readonly scratch: string;
  /** Has the compiler on its PATH. */
  readonly env: NodeJS.ProcessEnv;
}

/** The compiler's version and target, such as `go1.27.5 amd64`. */
export async function readGoVersion(env: NodeJS.ProcessEnv): Promise<string> {
  return (await runCommand("go", ["env", "GOVERSION", "GOARCH"], { env })).trim().replace("\n", " ");
}

/** Lists each recipe's packages. On a new machine this downloads their sources. */
export async function listPackages(
  recipes: readonly BinaryRecipe[],
  options: GoOptions,
): Promise<Map<string, GoPackage[]>> {
  const found = new Map<string, GoPackage[]>();
  let downloads = 0;
  const onLine = (line: string): void => {
    if (line.startsWith("go: downloading ")) downloads += 1;
  };
  const line = (seconds: number): string =>
    downloads === 0
      ? `looking for what must be compiled, ${Math.round(seconds)} s`
      : `downloading sources: ${downloads} Go modules so far, ${Math.round(seconds)} s`;
  await tellEachSecond(options.onProgress, line, async () => {
    for (const recipe of recipes) {
      const text = await runGo(recipe, listArguments(recipe), onLine, options);
      const lines = text.trim().split("\n");
      found.set(
        recipe.name,
        lines.map((entry) => {
          const [path = "", version = "", isStale] = entry.split(" ");
          return { path, version, isCached: isStale === "false" };
        }),
      );
    }
  });
  return found;
}

/** Builds a recipe's programs into the folder `output`, which appears when all are done. */
export async function buildPrograms(
  recipe: BinaryRecipe,
  output: string,
  progress: BuildProgress,
  options: GoOptions,
): Promise<void> {
  // The compiler of a killed build may still be running. It must not write into this build's temporary folder.
  removeDrafts(output);
  const draft = `${output}.${process.pid}.draft`;
  mkdirSync(draft, { recursive: true });
  const [command = "", ...args] = buildArguments(recipe, draft);
  const said: string[] = [];
  const onLine = (line: string): void => {
    if (!progress.compiles(line)) said.push(line);
  };
  try {
    await runGo(recipe, [command, "-v", ...args], onLine, options);
  } catch (cause) {
    if (options.signal?.aborted || said.length === 0) throw cause;
    throw buildFailed(recipe, said.slice(-LINES_OF_ERROR).join("\n"), cause);
  }
  renameSync(draft, output);
}

async function runGo(
  recipe: BinaryRecipe,
  args: readonly string[],
  onLine: Progress,
  { signal, scratch, env }: GoOptions,
): Promise<string> {
  try {
    return await runCommand("go", args, {
      cwd: recipe.moduleDir,
      env: {
        ...env,
        CGO_ENABLED: recipe.cgo ? "1" : "0",
        ...(!recipe.isHuge && { GOGC: "400" }), // the compiler collects its own garbage less often
        GOWORK: "off",
        GOTMPDIR: scratch,
      },
      endsWithUs: true,
      onLine,
      signal,
    });
  } catch (cause) {
    if (signal?.aborted) throw cause;
    throw buildFailed(recipe, cause instanceof Error ? cause.message : String(cause), cause);
  }
}

function buildFailed({ name, cgo }: BinaryRecipe, said: string, cause: unknown): KubernetesError {
  return new KubernetesError("BUILD_FAILED", `${name} did not build: ${said}`, {
    cause,
    details: { recipe: name },
    hint: `${cgo ? "install what packages/kubernetes/debian-packages.txt lists, and " : ""}check that the Go module proxy answers`,
  });
}

function removeDrafts(output: string): void {
  const drafts = readdirSync(dirname(output)).filter(
    (name) => name.startsWith(`${basename(output)}.`) && name.endsWith(".draft"),
  );
  for (const name of drafts)
    rmSync(join(dirname(output), name), { recursive: true, force: true, maxRetries: 3 });
}
