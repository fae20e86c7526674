import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { pythonPrograms } from "../../scripts/python-programs.ts";
import { GO_BUILD } from "../lib/run-suite.ts";
import { filesToLint, type Language } from "./files.ts";

const STATICCHECK = "honnef.co/go/tools/cmd/staticcheck@v0.8.2";
const ACTIONLINT = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12";
const env = { ...process.env, ...GO_BUILD };

/** Checks files, given by their paths in the checkout. Returns what it finds, as text. */
type Linter = (checkout: string, files: readonly string[]) => string[];

/** Returns what the usual linters of a language find in a checkout's files, or `only` in some. Empty if all is well. */
export function lint(checkout: string, language: Language, only?: readonly string[]): string[] {
  const files = filesToLint(checkout, language).filter((file) => only?.includes(file) ?? true);
  return files.length === 0 ? [] : linters[language](checkout, files);
}

const linters: Readonly<Record<Language, Linter>> = {
  go(checkout, files) {
    const modules = new Set(files.map((file) => moduleOf(join(checkout, file))));
    const checks = [
      ["vet", "./..."],
      ["run", STATICCHECK, "./..."],
    ];
    const found = [...modules].flatMap((module) =>
      checks.flatMap((args) =>
        failuresOf(module, "go", args).flatMap((text) => goFindings(text, relative(checkout, module), files)),
      ),
    );
    return [...failuresOf(checkout, "gofmt", ["-d", ...files]), ...found];
  },

  python(checkout, files) {
    const programs = pythonPrograms("linters", join(import.meta.dirname, "requirements.txt"));
    const ruff = ["--no-cache", "--config", join(import.meta.dirname, "ruff.toml"), ...files];
    // The packages that scripts import, such as torch, are in the tasks' images and not here.
    const mypy = ["--disallow-untyped-defs", "--ignore-missing-imports", "--follow-imports=silent"];
    // Scripts of different folders may have the same name, so mypy gets one folder at a time.
    const folders = Map.groupBy(files.filter(isSource), dirname);
    return [
      ...failuresOf(checkout, join(programs, "ruff"), ["check", ...ruff]),
      ...failuresOf(checkout, join(programs, "ruff"), ["format", "--diff", ...ruff]),
      ...[...folders.values()].flatMap((sources) =>
        failuresOf(checkout, join(programs, "mypy"), [
          ...mypy,
          "--cache-dir",
          join(programs, "../mypy"),
          ...sources,
        ]),
      ),
    ];
  },

  shell: (checkout, files) => failuresOf(checkout, "shellcheck", ["--format=gcc", ...files]),

  workflows: (checkout, files) => failuresOf(checkout, "go", ["run", ACTIONLINT, "-oneline", ...files]),
};

const isSource = (path: string): boolean =>
  !/(^|\/)tests?\//.test(path) && !basename(path).startsWith("test_");

function moduleOf(file: string): string {
  const folder = dirname(file);
  if (folder === file) throw new Error("A Go file lies outside of every module.");
  return existsSync(join(folder, "go.mod")) ? folder : moduleOf(folder);
}

/** Go's tools check whole packages. Keeps what they say of `files`; a failure that names no file is kept whole. */
function goFindings(text: string, module: string, files: readonly string[]): string[] {
  // Go's cache repeats a finding with the path of the checkout in which it was first made.
  const pathOf = (file: string): string =>
    (/^(\.\.)?\//.test(file) && files.find((own) => file.endsWith(`/${own}`))) || join(module, file);
  const lines = [...text.matchAll(/^(\S+\.go)(:\d+.*)$/gm)].map(([, file = "", rest]) => ({
    path: pathOf(file),
    rest,
  }));
  if (lines.length === 0) return [text];
  return lines.filter(({ path }) => files.includes(path)).map(({ path, rest }) => path + rest);
}

/** Runs a program. Returns its output if it fails, and else nothing. */
function failuresOf(cwd: string, program: string, args: readonly string[]): string[] {
  const { status, error, stdout, stderr } = spawnSync(program, args, { cwd, env, encoding: "utf8" });
  if (error) throw new Error(`${program} did not run: ${error.message}`);
  return status === 0 ? [] : [`${stdout}${stderr}`.trim()];
}
