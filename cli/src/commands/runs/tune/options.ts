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
