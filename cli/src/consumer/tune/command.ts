import type { CommandDefinition } from "../../run.ts";

/** The options that `dekuper tune` has beside those of `dekuper run`. */
export const recipeOptions = [
  "Recipe:",
  ["--model <name>", "base model on Hugging Face, as ORG/NAME (default: chosen for the data and the GPUs)"],
  ["--recipe <name>", "chat, text-classifier or image-classifier (default: chosen by the columns)"],
  ["--epochs <count>", "passes over the training rows"],
  ["--learning-rate <rate>", "peak learning rate"],
  ["--batch-size <rows>", "rows in each step, on all GPUs together"],
  ["--max-length <tokens>", "truncate longer rows"],
  ["--lora-rank <rank>", "rank of a language model's adapter"],
  "Data:",
  ["--text <column>", "the column with the text"],
  ["--label <column>", "the column with the label"],
  ["--prompt <column>", "the column with the user's message"],
  ["--answer <column>", "the column with the answer to learn"],
  ["--messages <column>", "the column with whole conversations"],
  ["--encoding <name>", "the file's encoding, such as windows-1252 (default: UTF-8 or UTF-16)"],
  ["--skip-bad-rows", "train on the other rows if some cannot be used"],
] as const;

const PROJECT_ONLY_FLAG = /^--(save|slurm|ask-network|extra|after)\b/;

export const tuneCommand = (runOptions: NonNullable<CommandDefinition["options"]>): CommandDefinition => ({
  usage: "tune <data>",
  about: "fine-tune a model on a JSONL, CSV, TSV or text file, or on a folder of images for each label",
  summary: "fine-tune a model on your data, without writing code",
  examples: [
    "dekuper tune support.jsonl --model HuggingFaceTB/SmolLM2-135M-Instruct",
    "dekuper tune tickets.csv --text Subject --label Team --gpu 2",
    "dekuper tune photos --eject my-task",
  ],
  options: [
    ...recipeOptions,
    ["--check", "only check the data; needs no market"],
    "Recipe:",
    ["--eject <folder>", "write the recipe and the checked rows as a task folder, and launch nothing"],
    ...runOptions.filter((option) => typeof option === "string" || !PROJECT_ONLY_FLAG.test(option[0])),
  ],
  load: async () => (await import("./tune.ts")).tune,
});
