import { execFileSync } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { cpus } from "node:os";
import type { Section } from "./report.ts";

export const PAGE = new URL("../docs/reference/benchmarks.md", import.meta.url);

/** Writes a part's section into docs/reference/benchmarks.md, and keeps the others. */
export async function writeSection(part: string, section: Section): Promise<void> {
  await writeFile(PAGE, withSection(await readFile(PAGE, "utf8"), part, section, origin()));
}

/**
 * Replaces a part's section of a page. `origin` says when and where it was measured. Throws if the page has no place for the
 * part, since the heading above that place says what kind of market the figures come from.
 */
export function withSection(page: string, part: string, section: Section, origin: string): string {
  const [opening, closing] = [`<!-- ${part} -->`, `<!-- /${part} -->`];
  const command = `\`npm run bench -- ${part}\`: ${origin}`;
  const body = [`### ${section.title}`, section.table, section.method, command].join("\n\n");
  const text = `${opening}\n${body}\n${closing}`;
  const [from, to] = [page.indexOf(opening), page.indexOf(closing)];
  if (from < 0 || to < from)
    throw new Error(`Add ${opening}${closing} to the page, under the heading that says what runs.`);
  return page.slice(0, from) + text + page.slice(to + closing.length);
}

function origin(): string {
  const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
  const model = cpus()[0]
    ?.model.replace(/\((R|TM)\)| (Processor|CPU|@)/g, "")
    .trim();
  return `${new Date().toISOString().slice(0, 10)}, commit ${commit}, ${cpus().length} cores (${model}), Node ${process.versions.node}.`;
}
