import type { CommandDefinition } from "../../../context/handler.ts";

/** The flags of `dekuper run` that suit one process, which starts with the files of another run. */
const SHARED_FLAG =
  /--(gpu|cpu|memory|storage|duration|budget|allow|image|env|allow-host|rebuild|only|never|region|trust|trust-saved|interruptible|name|dry-run|to|detach|quiet|stop-on-exit|resume|replace|new|wait|no-wait)(?![\w-])/;

const systemOption = [
  "--system-message <text>",
  "a chat model's system message (default: the one that most training rows had)",
] as const;

export function tunedModelCommands(
  runOptions: NonNullable<CommandDefinition["options"]>,
): CommandDefinition[] {
  const shared = runOptions
    .filter((option) => typeof option === "string" || SHARED_FLAG.test(option[0]))
    .filter((option, at, all) => typeof option !== "string" || typeof (all[at + 1] ?? "") !== "string");
  return [
    {
      usage: "predict <run> <file>",
      about:
        "label or answer the rows of a new file, or a folder of images, with a model from `dekuper tune`",
      summary: "label or answer a new file with a tuned model",
      examples: [
        "dekuper predict tickets new-tickets.csv",
        "dekuper predict support questions.xlsx --prompt Question",
        "dekuper predict photos unsorted/",
      ],
      options: [
        "Data:",
        ["--text <column>", "the column with the text (default: as in the training)"],
        ["--prompt <column>", "the column with the user's message"],
        ["--messages <column>", "the column with whole conversations"],
        ["--label <column>", "the column with true labels, to score the model (default: as in the training)"],
        ["--sheet <name>", "the sheet of a workbook (default: as in the training)"],
        ["--encoding <name>", "the file's encoding, such as windows-1252 (default: Unicode)"],
        ["--format <name>", "table, headerless or lines (default: judged by the content)"],
        ["--skip-bad-rows", "leave the rows that cannot be divided into columns without a prediction"],
        "Answers:",
        ["--runners-up <count>", "how many labels get columns after the likeliest (default: 1)"],
        systemOption,
        ["--max-tokens <count>", "cut off longer answers (default: 512)"],
        ...shared,
      ],
      more: "The result is your file with columns added, as CSV and as JSONL. So the provider gets all of its columns.",
      load: async () => (await import("./predict.ts")).predict,
    },
    {
      usage: "export <run>",
      about:
        "turn a model from `dekuper tune` into merged weights or a GGUF file, and score it on the held-out rows",
      summary: "export a tuned model for vLLM, llama.cpp or Ollama",
      examples: [
        "dekuper export support",
        "dekuper export support --format gguf",
        "dekuper export support --quantize q4_k_m --publish acme/support",
      ],
      options: [
        "Export:",
        ["--format <name>", "merged, or gguf with a Modelfile for Ollama (default: merged)"],
        [
          "--quantize <type>",
          "type of a GGUF file: q8_0, q6_k, q5_k_m, q4_k_m, bf16, f16 or f32 (default: q8_0, or more bits if that answers differently)",
        ],
        systemOption,
        [
          "--publish <repository>",
          "copy the export to ORG/NAME on Hugging Face; a new repository is private",
        ],
        ["--public", "with --publish: allow or create a public repository"],
        ...shared,
      ],
      load: async () => (await import("./export.ts")).exportModel,
    },
  ];
}
