import type { CommandDefinition } from "../../../context/handler.ts";
import { recipeOptions } from "./options.ts";

const PROJECT_ONLY_FLAG = /^--(save|slurm|ask-network|extra|after)\b/;

export const tuneCommand = (runOptions: NonNullable<CommandDefinition["options"]>): CommandDefinition => ({
  usage: "tune <data>",
  about:
    "fine-tune a model on a CSV, JSON, Parquet, XLSX or text file, or on a folder or ZIP archive of images",
  summary: "fine-tune a model on your data, without writing code",
  examples: [
    "dekuper tune support.jsonl --model HuggingFaceTB/SmolLM2-135M-Instruct",
    "dekuper tune tickets.csv --text Subject --label Team --gpu 2",
    "dekuper tune february.csv --model january",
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
