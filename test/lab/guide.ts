/** The lines of docs/providers/lab.md, as a test types them. It agrees to every question. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const guide = readFileSync(new URL("../../docs/providers/lab.md", import.meta.url), "utf8");

/** Each block begins with a comment that names who types it. */
export const guideBlocks = (): string[][] =>
  [...guide.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block = ""]) =>
    block
      .split("\n")
      .map((line) => line.replace(/^(sudo )?dekuper/, "$& --yes").replace("MEMBER", "student")),
  );

/** Returns the first line whose command begins with these words. */
export const guideLine = (words: string): string =>
  guideBlocks()
    .flat()
    .find((line) => line.includes(`dekuper --yes ${words}`)) ?? assert.fail(words);

export const invitationIn = (said: string): string => /dkp1_[\w-]+/.exec(said)?.[0] ?? assert.fail(said);
