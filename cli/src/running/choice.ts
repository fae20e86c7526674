import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { askText } from "../output/prompt.ts";
import { type Namesake, namesakeWords, runExists } from "./namesakes.ts";

/** What to do about a running run of the same name. */
export type Choice = "follow" | "replace" | "both";

/** The flags of `dekuper run` that choose. `--yes` does not. */
export interface ChoiceOptions {
  readonly replace?: boolean | undefined;
  readonly new?: boolean | undefined;
}

/** Returns the choice of the command line. Throws `USAGE` if it has two. */
export function givenChoice(options: ChoiceOptions): Choice | undefined {
  if (options.replace && options.new)
    throw new DekuperError("USAGE", "--replace and --new exclude each other.", {
      hint: "--replace stops a running run of this name; --new pays for both.",
    });
  return options.replace ? "replace" : options.new ? "both" : undefined;
}

/**
 * Decides what happens to the running runs of one name, and returns the run that the choice is about. Throws `RUN_EXISTS`
 * if the user must choose and cannot be asked, or if the choice fits several runs.
 */
export async function choose(
  context: CommandContext,
  found: readonly [Namesake, ...Namesake[]],
  given: Choice | undefined,
): Promise<{ readonly choice: Choice; readonly other: Namesake }> {
  const session = await context.session();
  const same = found.find(({ work }) => work === "same");
  const isAsked = context.out.isInteractive && !(same && context.options.yes);
  const preset = same && "follow";
  const choice = given ?? (isAsked ? await ask(context, namesakeWords(session, found), preset) : preset);
  const isClear = found.length === 1 || choice === "both" || (choice === "follow" && same !== undefined);
  if (choice === undefined || !isClear) throw runExists(session, found);
  return { choice, other: same ?? found[0] };
}

/** Shows what is running and asks until the answer is one of the choices. `preset` is the choice of an empty answer. */
export async function ask(context: CommandContext, words: string, preset?: "follow"): Promise<Choice> {
  const { out, progress, signal } = context;
  progress.clear();
  out.warn(words);
  const question = `Follow, replace, or pay for both? ${out.paintNote("gray", preset ? "[F/r/b]" : "[f/r/b]")}`;
  for (;;) {
    const answer = (await askText(out, question, signal)).toLowerCase();
    if (answer === "") break;
    const choice = (["follow", "replace", "both"] as const).find((each) => each.startsWith(answer));
    if (choice !== undefined) return choice;
  }
  if (preset !== undefined) return preset;
  throw new DekuperError("NOT_ALLOWED", "You did not choose, so nothing was done.", {
    hint: "Answer f to follow, r to replace, or b to pay for both.",
  });
}
