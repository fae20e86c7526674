/**
 * Tries a model's chat template on each shape of conversation that the data has. This Jinja is not the pod's, so only a
 * failure that both must share counts; the pod tries all rows before it downloads the weights.
 */
import { Template } from "@huggingface/jinja";
import type { CheckedData } from "../dataset/check.ts";
import { excerpt } from "../dataset/problems.ts";

const SPECIAL_TOKENS = { bos_token: "<s>", eos_token: "</s>", pad_token: "<pad>", unk_token: "<unk>" };
const markOf = (at: number): string => `message-${at}-text`;

type Outcome = { readonly missing: string | undefined } | { readonly error: string };

function render(template: Template, roles: readonly string[], contentOf: (text: string) => unknown): Outcome {
  const messages = roles.map((role, at) => ({ role, content: contentOf(markOf(at)) }));
  try {
    const text = template.render({
      ...SPECIAL_TOKENS,
      messages,
      add_generation_prompt: false,
      enable_thinking: false,
    });
    return { missing: roles.find((_, at) => !text.includes(markOf(at))) };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

function faultWith(source: string, template: Template, roles: readonly string[]): string | undefined {
  const outcome = render(template, roles, (text) => text);
  if ("missing" in outcome && outcome.missing === undefined) return undefined;
  const asParts = render(template, roles, (text) => [{ type: "text", text }]);
  if ("missing" in asParts && asParts.missing === undefined && !source.includes("is string"))
    return "it takes only messages with parts, as for images";
  if ("missing" in outcome) return `it leaves out the ${outcome.missing} message`;
  // The template's own `raise_exception` has its text in the source. Any other error may be this Jinja's.
  return outcome.error.length > 10 && source.includes(outcome.error)
    ? `it says "${excerpt(outcome.error, 120)}"`
    : undefined;
}

/** Returns why the template cannot render the rows, if that is certain. */
export function templateFaultOf(
  source: string,
  { hasSystem, hasSeveralAnswers }: CheckedData["conversations"],
): string | undefined {
  let template: Template;
  try {
    template = new Template(source);
  } catch {
    return undefined; // it uses syntax that only Python's Jinja knows
  }
  const exchange = ["user", "assistant"];
  const dialogue = hasSeveralAnswers ? [...exchange, ...exchange] : exchange;
  return faultWith(source, template, hasSystem ? ["system", ...dialogue] : dialogue);
}
