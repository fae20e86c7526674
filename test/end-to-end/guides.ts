/** Does what the README and the guides say. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { cp, mkdir, writeFile } from "node:fs/promises";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { root } from "../lib/run-suite.ts";

type Env = Readonly<Record<string, string>>;

const folder = join(root, "docs", "guides");
/** The numbered guides, which a reader follows in one folder. */
export const tutorial: readonly string[] = ["first-run.md", "many-workers.md", "resume.md"];
/** Other guides that take minutes. */
export const slowGuides: readonly string[] = ["data.md", "sweeps.md"];
export const quickGuides: readonly string[] = readdirSync(folder).filter(
  (name) =>
    ![...tutorial, ...slowGuides].includes(name) &&
    name !== "verify-a-result.md" && // `integration/receipts` follows it
    name !== "app.md" && // `frontend/test/pods` clicks through it
    !["found-a-market.md", "next-run.md", "notebooks.md", "your-tools.md"].includes(name), // `test/provider` and `test/cases` follow these
);

/** A fenced block. It may stand in a list, and its first line may name a file: ```yaml count.yaml. */
const BLOCK = /^( *)```(\w+)(?: (\S+))?\n([\s\S]*?)^\1```$/gm;

interface Block {
  readonly language: string;
  readonly file: string | undefined;
  readonly text: string;
}

function blocksOf(path: string): Block[] {
  return [...readFileSync(path, "utf8").matchAll(BLOCK)].map(
    ([, indent, language = "", file, body = ""]) => ({
      language,
      file,
      text: body.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
    }),
  );
}

/** Returns the README's examples. `test/cases` runs the first, `start.test.ts` the second, and `readme.slow.test.ts` the third. */
export function readmeExamples(): Record<"firstScreen" | "localMarket" | "ownRepository", string> {
  const [firstScreen = "", localMarket = "", ownRepository = "", ...others] = blocksOf(
    join(root, "README.md"),
  ).map(({ text }) => text);
  assert.deepEqual(others, [], "no test runs these examples of the README");
  return { firstScreen, localMarket, ownRepository };
}

/** Runs shell lines in `place`, up to the first that fails, and returns their stdout. If they name an example, `place` gets the examples. */
export async function runLines(lines: string, place: string, env: Env): Promise<string> {
  if (lines.includes("examples/"))
    await cp(join(root, "examples"), join(place, "examples"), { recursive: true });
  const path = [join(root, "node_modules", ".bin"), dirname(process.execPath), env.PATH ?? process.env.PATH];
  const options = { cwd: place, env: { ...process.env, ...env, PATH: path.join(delimiter) } };
  const { stdout } = await promisify(execFile)("bash", ["-e", "-c", lines], options).catch(
    ({ stdout, stderr }) => assert.fail(`${lines}\n${stdout}\n${stderr}`),
  );
  return stdout;
}

/** Follows a guide from top to bottom: saves the files that it shows, and runs its commands in `place`. */
export async function followGuide(guide: string, place: string, env: Env): Promise<void> {
  const blocks = blocksOf(join(folder, guide));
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
