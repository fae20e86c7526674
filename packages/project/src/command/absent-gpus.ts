/**
 * Finds a GPU that a task names by its number and will not have. A pod numbers its own GPUs from 0, whichever cards of the
 * machine they are, so a workstation's `CUDA_VISIBLE_DEVICES=3` hides the only one.
 */

import type { TaskWarning } from "@dekuper/protocol";
import { inlineScriptsIn } from "../base/inline-scripts.ts";
import { lastingAssignmentsOf, statementsIn } from "../base/shell-statements.ts";
import { isShellSource, type ProjectSource } from "./script-search.ts";

const VARIABLE = "CUDA_VISIBLE_DEVICES";
const NAMES_GPU = /CUDA_VISIBLE_DEVICES|cuda:/;
/** Only at a module's top level is it certain that the line runs. */
const SET_IN_PYTHON = /^os\.environ\[["']CUDA_VISIBLE_DEVICES["']\] *= *["']([\d, ]+)["']/gm;

type Variables = Readonly<Record<string, string>>;

/** `sources` begin with the command, whose path is empty. `gpus` is the count of one worker. */
export function absentGpuFindings(
  sources: readonly ProjectSource[],
  env: Variables,
  gpus: number,
): TaskWarning[] {
  if (gpus === 0) return [];
  const choices = sources.flatMap(({ path, text }) => {
    if (!NAMES_GPU.test(text)) return [];
    const found = isShellSource({ path })
      ? choicesInShell(text, env)
      : [...text.matchAll(SET_IN_PYTHON)].map(([, cards]) => `${VARIABLE}=${cards}`);
    return [...new Set(found)].map((choice) => ({ path, choice }));
  });
  if (env[VARIABLE] !== undefined) choices.push({ path: "", choice: `${VARIABLE}=${env[VARIABLE]}` });
  const warnings = choices.flatMap(({ path, choice }) => judge(choice, path, gpus));
  return [...Map.groupBy(warnings, ({ kind }) => kind).values()].flatMap((same) => same.slice(0, 1));
}

function judge(choice: string, path: string, gpus: number): TaskWarning[] {
  const cards = /[=:](\d+(?: *, *\d+)*),?$/.exec(choice)?.[1]?.split(",").map(Number) ?? [];
  // CUDA ignores all from the first number that it does not have.
  const usable = cards.findIndex((card) => card >= gpus);
  if (usable < 0) return [];
  const has = gpus === 1 ? "only GPU 0" : `only GPUs 0 to ${gpus - 1}`;
  const fact = `${choice}${path && ` in ${path}`} names GPU ${cards[usable]}, but the pod has ${has}`;
  if (usable >= gpus) return [{ kind: "project-note", message: `${fact}.` }];
  const remedy = choice.startsWith(VARIABLE)
    ? "Remove it: a pod sees only its own GPUs."
    : "Write cuda instead.";
  return [{ kind: "gpu-not-present", message: `${fact}. ${remedy}` }];
}

/** Follows a script's assignments, and returns the choices of GPUs that hold when a program starts. */
function choicesInShell(script: string, env: Variables): string[] {
  const values = new Map(Object.entries(env));
  const expand = (text: string): string =>
    text
      .slice(0, 256)
      .replace(
        /\$(?:(\w+)|\{(\w+)(?::?-([\d,]*))?\})/g,
        (all, plain, name = plain, usual) => values.get(name) ?? usual ?? all,
      );
  const choices: string[] = [];
  for (const step of statementsIn(script).flatMap(({ steps }) => steps)) {
    const lasting = lastingAssignmentsOf({ ...step, isInSubshell: false });
    // A branch may be meant for another machine, so what it sets is unknown.
    for (const one of lasting)
      values.set(one.replace(/\W.*/s, ""), step.isConditional ? "?" : expand(one.replace(/^[^=]*=/, "")));
    if (step.words[0] === "unset") for (const name of step.words) values.delete(name);
    if (
      lasting.length > 0 ||
      step.isConditional ||
      /^(echo|printf|mkdir|cd|set|unset)$/.test(step.words[0] ?? "")
    )
      continue;
    const words = [...step.assignments, ...step.words];
    const own = words.findLast((word) => word.startsWith(`${VARIABLE}=`));
    choices.push(own === undefined ? `${VARIABLE}=${values.get(VARIABLE)}` : expand(own));
    choices.push(...words.flatMap((word) => /(?<=^|=)cuda:\d+$/.exec(expand(word))?.[0] ?? []));
    choices.push(...inlineScriptsIn(step.words).flatMap((inner) => choicesInShell(inner, env)));
  }
  return choices;
}
