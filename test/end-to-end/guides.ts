/** Does what the README and the guides say. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { cp, mkdir, writeFile } from "node:fs/promises";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { root } from "../lib/run-suite.ts";

type Env = Readonly<Record<string, string>>;

const manual = join(root, "docs");
/** The numbered guides, which a reader follows in one folder. Like all pages here, they are named by their path in `docs/`. */
export const tutorial: readonly string[] = ["start/first-run.md", "start/several-gpus.md", "start/resume.md"];
/** Longer guides, which `readme.slow.test.ts` follows. */
export const slowGuides: readonly string[] = ["guides/data.md", "guides/sweeps.md"];
/** Short guides that `command.slow.test.ts` follows on real pods. */
export const quickGuides: readonly string[] = ["guides/costs.md", "guides/troubleshooting.md"];
/** Guides whose tests provide more than a market, or check more than the exit codes. */
const guidesWithOwnTests: readonly string[] = [
  "guides/automation.md", // test/cases/researcher.ts
  "guides/notebooks.md", // test/cases/libraries.ts
  "guides/optuna.md", // test/light/libraries.slow.test.ts
  "guides/reruns.md", // test/cases/researcher.ts
  "guides/shells.md", // test/cases/researcher.ts
  "guides/verify-a-result.md", // test/integration/receipts.slow.test.ts
];

/** Returns every other guide or concept page with an `sh` block. `test/light/manual.slow.test.ts` follows them. */
export function otherPagesWithCommands(): string[] {
  const followedElsewhere = [...slowGuides, ...quickGuides, ...guidesWithOwnTests];
  return globSync("{guides,concepts}/*.md", { cwd: manual })
    .filter((page) => !followedElsewhere.includes(page))
    .filter((page) => blocksOf(join(manual, page)).some(({ language }) => language === "sh"))
    .sort();
}

/** A fenced block. It may be indented in a list, and its first line may name a file: ```yaml count.yaml. */
const BLOCK = /^( *)```(\w+)(?: (\S+))?\n([\s\S]*?)^\1```$/gm;

interface Block {
  readonly language: string;
  readonly file: string | undefined;
  readonly text: string;
}

export function blocksOf(path: string): Block[] {
  return [...readFileSync(path, "utf8").matchAll(BLOCK)].map(
    ([, indent, language = "", file, body = ""]) => ({
      language,
      file,
      text: body.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
    }),
  );
}

/** Returns the README's examples. `start.test.ts` runs the first, `test/light/guides.slow.test.ts` the second, and `readme.slow.test.ts` the third. Its other blocks are excerpts of the manual. */
export function readmeExamples(): Record<"localMarket" | "fineTune" | "ownRepository", string> {
  const quoted = ["guides/roles.md", "guides/stuck-runs.md", "guides/sweeps.md", "providers/lab.md"]
    .map((page) => readFileSync(join(manual, page), "utf8"))
    .join();
  const [localMarket = "", fineTune = "", ownRepository = "", ...others] = blocksOf(join(root, "README.md"))
    .filter(({ language, text }) => language === "sh" || (language !== "mermaid" && !quoted.includes(text)))
    .map(({ text }) => text);
  assert.deepEqual(others, [], "no test runs these examples of the README");
  return { localMarket, fineTune, ownRepository };
}

/** Runs shell lines in `place`, up to the first that fails, and returns their stdout. If they name an example, `place` gets the examples. */
export async function runLines(lines: string, place: string, env: Env): Promise<string> {
  if (lines.includes("examples/"))
    await cp(join(root, "examples"), join(place, "examples"), { recursive: true });
  const path = [join(root, "node_modules", ".bin"), dirname(process.execPath), env.PATH ?? process.env.PATH];
  const options = { cwd: place, env: { ...process.env, ...env, PATH: path.join(delimiter) } };
  // Node's pipes are sockets, so bash may take itself for a remote shell, and read a .bashrc that changes the PATH.
  const { stdout } = await promisify(execFile)("bash", ["--norc", "-e", "-c", lines], options).catch(
    ({ stdout, stderr }) => assert.fail(`${lines}\n${stdout}\n${stderr}`),
  );
  return stdout;
}

/** Follows a guide from top to bottom: saves the files that it shows, and runs its commands in `place`. */
export async function followGuide(guide: string, place: string, env: Env): Promise<void> {
  const blocks = blocksOf(join(manual, guide));
  assert.ok(
    blocks.some(({ language }) => language === "sh"),
    `${guide} has no command`,
  );
  await mkdir(place, { recursive: true });
  for (const { language, file, text } of blocks) {
    if (file !== undefined) await writeFile(join(place, file), text);
    if (language === "sh") await runLines(text, place, env);
  }
}
