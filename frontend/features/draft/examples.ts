import { NOTEBOOK_TASK, SHELL_TASK } from "@dekuper/client/internal/tasks";
import { type Draft, newDraft } from "./draft.ts";

const TRAIN_SCRIPT = `import os
import torch
from torch import nn

device = "cuda" if torch.cuda.is_available() else "cpu"
print("Training on", device)
model = nn.Sequential(nn.Linear(2, 64), nn.GELU(), nn.Linear(64, 1)).to(device)
optimizer = torch.optim.AdamW(model.parameters(), lr=float(os.getenv("LR", 3e-3)))

for step in range(1, 1001):
    x = torch.randn(256, 2, device=device)
    loss = nn.functional.mse_loss(model(x), x[:, :1].sin() * x[:, 1:])
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    if step % 10 == 0:
        print(f"step {step} loss {loss.item():.4f}")

torch.save(model.state_dict(), "model.pt")
`;

/** The sample script also saves checkpoints, so that it resumes after a move. A notebook's cell must start afresh each time. */
const RESUMING_SCRIPT = TRAIN_SCRIPT.replace(
  "for step in range(1, 1001):",
  `checkpoint, done = os.path.join(os.getenv("CHECKPOINT_DIR", "."), "last.pt"), 0
if os.path.exists(checkpoint):
    weights, moments, done = torch.load(checkpoint, map_location=device)
    model.load_state_dict(weights)
    optimizer.load_state_dict(moments)

for step in range(done + 1, 1001):`,
).replace(
  "\ntorch.save(",
  `    if step % 100 == 0:
        torch.save((model.state_dict(), optimizer.state_dict(), step), checkpoint + ".tmp")
        os.replace(checkpoint + ".tmp", checkpoint)

torch.save(`,
);

const EXAMPLE_NOTEBOOK = {
  cells: [
    {
      cell_type: "code",
      source: TRAIN_SCRIPT.split(/(?<=\n)/),
      id: "train",
      metadata: {},
      outputs: [],
      execution_count: null,
    },
  ],
  metadata: { kernelspec: { name: "python3", display_name: "Python 3", language: "python" } },
  nbformat: 4,
  nbformat_minor: 5,
};

const taskText = (fields: string, duration = "30m"): string =>
  `${fields}\nresources:\n  gpu: 1\n  duration: ${duration}\n`;

const EMPTY_RECIPE = taskText("template: pytorch");

/** Makes an example infer its packages from its files, as `dekuper shell` and `dekuper notebook` do. */
const withPackageInference = (draft: Draft): Draft => ({ ...draft, inferred: { fields: {}, warnings: [] } });

export const EXAMPLES = {
  "Fine-tune": newDraft({ yaml: EMPTY_RECIPE, recipe: { generated: EMPTY_RECIPE } }),
  Script: newDraft({
    yaml: taskText("name: train\ntemplate: pytorch\ncommand: python3 train.py\ninputs: [train.py]"),
    texts: { "train.py": RESUMING_SCRIPT },
  }),
  Shell: withPackageInference(
    newDraft({
      yaml: taskText(`name: shell\ntemplate: pytorch\ncommand: ${SHELL_TASK.command}`, SHELL_TASK.duration),
    }),
  ),
  Notebook: withPackageInference(
    newDraft({
      yaml: taskText(
        `name: notebook\ntemplate: pytorch\ncommand: ${NOTEBOOK_TASK.command}\ninputs: [train.ipynb]`,
        NOTEBOOK_TASK.duration,
      ),
      texts: { "train.ipynb": JSON.stringify(EXAMPLE_NOTEBOOK, null, 1) },
    }),
  ),
} as const;

/** The ways to start a run, by the name of their stored draft. Releases up to 0.4.0 stored a script as `Fine-tune`. */
export const STARTS = {
  Data: {
    title: "Your data",
    about: "Fine-tune a model on a table, chats or images. No code.",
    draft: EXAMPLES["Fine-tune"],
  },
  Script: {
    title: "Your script",
    about: "Run a script or a project, with its packages installed.",
    draft: EXAMPLES.Script,
  },
  Shell: { title: "A shell", about: "Work in a terminal on the GPU's machine.", draft: EXAMPLES.Shell },
  Notebook: {
    title: "A notebook",
    about: "Open JupyterLab on a GPU, in this page.",
    draft: EXAMPLES.Notebook,
  },
} as const;

export type StartName = keyof typeof STARTS;

export const isStart = (name: string): name is StartName => Object.hasOwn(STARTS, name);

/** Returns whether the text is an unmodified sample. Stored drafts may have the script without checkpoints. */
export const isExampleText = (text: string): boolean =>
  text === TRAIN_SCRIPT || Object.values(EXAMPLES).some(({ texts }) => Object.values(texts).includes(text));
