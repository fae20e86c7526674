import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planRecipe } from "../../src/recipes/plan.ts";

const SIZES = { rows: { training: 450, heldOut: 50, bad: 0 }, size: 1e5 };
const FILES = ["config.json", "model.safetensors", "tokenizer.json"];

function hub(template?: string, templateFile?: string) {
  const info = {
    sha: "a".repeat(40),
    config: { architectures: ["LlamaForCausalLM"], tokenizer_config: { chat_template: template } },
    cardData: { language: ["en"] },
    safetensors: { total: 5 },
    siblings: [...FILES, ...(templateFile ? ["chat_template.jinja"] : [])].map((rfilename) => ({
      rfilename,
    })),
  };
  return {
    request: async (url: unknown) =>
      String(url).endsWith(".jinja") ? new Response(templateFile) : Response.json(info),
  };
}

describe("text that is not English", () => {
  const data = { ...SIZES, kind: "labelled-text", language: "zh" } as const;
  const silent = { request: () => Promise.reject(new TypeError("Failed to fetch")) };

  it("gets a multilingual classifier, even without an answer from the Hub", async () => {
    assert.match((await planRecipe({ data }, silent)).model.id, /xlm-roberta/);
    const { model, warnings } = await planRecipe({ data, gpu: "0" }, silent);
    assert.deepEqual([/multilingual/.test(model.id), warnings], [true, []]);
  });

  it("gets a warning about a model whose card names only English", async () => {
    assert.match(
      String((await planRecipe({ data, model: "org/m" }, hub())).warnings),
      /in Chinese, but org\/m knows only English/,
    );
    assert.deepEqual(
      (await planRecipe({ data: { ...data, language: "en" }, model: "org/m" }, hub())).warnings,
      [],
    );
  });
});

describe("a chat template", () => {
  const plan = (hasSystem: boolean, ...templates: [string?, string?]) =>
    planRecipe(
      {
        data: { ...SIZES, kind: "chat", conversations: { hasSystem, hasSeveralAnswers: true } },
        model: "org/m",
      },
      hub(...templates),
    );
  const ALL = "{% for m in messages %}{{ m.content }}{% endfor %}";
  const REFUSING = `{% if messages[0].role == 'system' %}{{ raise_exception('System role not supported') }}{% endif %}${ALL}`;

  it("is refused if it rejects or drops a message that the rows have", async () => {
    await assert.rejects(plan(true, REFUSING), {
      message: /System role not supported/,
      hint: /move each system/,
    });
    await assert.rejects(plan(true, ALL, REFUSING), /cannot render the rows/);
    await assert.rejects(
      plan(true, ALL.replace("messages", "messages if m.role != 'system'")),
      /leaves out the system/,
    );
    await assert.rejects(
      plan(false, ALL.replace("{{ m.content }}", "{% for p in m.content %}{{ p.text }}{% endfor %}")),
      /with parts/,
    );
  });

  it("passes if the rows suit it, or if only this Jinja cannot run it", async () => {
    await plan(false, REFUSING);
    for (const template of [ALL, undefined, "{% unknown %}", `{{ 'a' | unknown }}${ALL}`])
      await plan(true, template);
  });
});
