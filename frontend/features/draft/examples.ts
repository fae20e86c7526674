import { NOTEBOOK_TASK, SHELL_TASK } from "@dekuper/client/internal";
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

const FINE_TUNE_SCRIPT = `import torch
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForCausalLM, AutoTokenizer

device = "cuda" if torch.cuda.is_available() else "cpu"
tokenizer = AutoTokenizer.from_pretrained("./distilgpt2")
base = AutoModelForCausalLM.from_pretrained("./distilgpt2")
lora = LoraConfig(task_type="CAUSAL_LM", r=8, fan_in_fan_out=True)
model = get_peft_model(base, lora).to(device)
optimizer = torch.optim.AdamW(model.parameters(), lr=2e-3)
lines = open("lines.txt").read().splitlines()

for step in range(1, 61):
    batch = tokenizer(lines[step % len(lines)], return_tensors="pt").to(device)
    loss = model(**batch, labels=batch.input_ids).loss
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    print(f"step {step} loss {loss.item():.4f}")

model.save_pretrained("adapter")
`;

const FINE_TUNE_DATA = `A consumer orders a task, and pays for it by the second.
A provider runs the task on its own cluster.
A contract holds the money, and nobody stands in between.
`;

const TWO_PROVIDER_SCRIPT = `import dekuper.torch  # the first of two lines that join the providers
import torch
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

torch.manual_seed(7)
device = "cuda" if torch.cuda.is_available() else "cpu"
model = nn.Sequential(nn.Linear(2, 64), nn.GELU(), nn.Linear(64, 1)).to(device)
optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)
points = torch.randn(65536, 2)
loader = DataLoader(TensorDataset(points, points[:, :1].sin() * points[:, 1:]), 256, shuffle=True)

loop = dekuper.torch.across(model, optimizer, loader, steps=2000)  # the second
for x, y in loop:
    loss = nn.functional.mse_loss(model(x.to(device)), y.to(device))
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    if loop.own_steps % 10 == 0:
        print(f"step {loop.step} loss {loss.item():.4f}")

torch.save(model.state_dict(), "model.pt")  # the same weights at both
`;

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

function exampleDraft(
  fields: string,
  texts: Draft["texts"] = {},
  { duration = "30m", ...fitted }: NonNullable<Draft["fitted"]> = {},
): Draft {
  const resources = Object.entries({ gpu: 1, ...fitted, duration }).map(
    ([name, value]) => `  ${name}: ${value}\n`,
  );
  return newDraft({ yaml: `${fields}\nresources:\n${resources.join("")}`, texts, fitted });
}

/** Makes an example infer its packages from its files, as `dekuper shell` and `dekuper notebook` do. */
const withPackageInference = (draft: Draft): Draft => ({ ...draft, inferred: { fields: {}, warnings: [] } });

export const EXAMPLES = {
  Script: exampleDraft("name: train\ntemplate: pytorch\ncommand: python3 train.py\ninputs: [train.py]", {
    "train.py": TRAIN_SCRIPT,
  }),
  "Fine-tune": exampleDraft(
    `name: fine-tune
template: pytorch
setup: pip install --quiet transformers==4.57.1 peft==0.19.1
command: python3 tune.py
inputs:
  - tune.py
  - lines.txt
  - {from: "hf://distilbert/distilgpt2", include: ["*.json", "*.txt", model.safetensors], exclude: coreml}
network: "*" # for the packages`,
    { "tune.py": FINE_TUNE_SCRIPT, "lines.txt": FINE_TUNE_DATA },
    { memory: "2Gi" }, // a simulated GPU may come with less memory
  ),
  "Two providers": exampleDraft(
    "name: two-providers\ntemplate: pytorch\ncommand: python3 train.py\ninputs: [train.py]\nproviders: 2",
    { "train.py": TWO_PROVIDER_SCRIPT },
  ),
  Git: exampleDraft(`name: nanogpt
template: pytorch
setup: |-
  git clone --depth 1 https://github.com/karpathy/nanoGPT /tmp/code
  pip install --quiet numpy requests
  python3 /tmp/code/data/shakespeare_char/prepare.py
command: cd /tmp/code && python3 train.py config/train_shakespeare_char.py --out_dir=/output --compile=False
network: "*" # for the code, its data and the packages`),
  Image: exampleDraft(
    "name: my-image\nimage: pytorch/pytorch:2.6.0-cuda12.4-cudnn9-runtime\ncommand: python3 train.py\ninputs: [train.py]",
    { "train.py": TRAIN_SCRIPT },
  ),
  Shell: withPackageInference(
    exampleDraft(
      `name: shell\ntemplate: pytorch\ncommand: ${SHELL_TASK.command}`,
      {},
      { duration: SHELL_TASK.duration },
    ),
  ),
  Notebook: withPackageInference(
    exampleDraft(
      `name: notebook\ntemplate: pytorch\ncommand: ${NOTEBOOK_TASK.command}\ninputs: [train.ipynb]`,
      { "train.ipynb": JSON.stringify(EXAMPLE_NOTEBOOK, null, 1) },
      { duration: NOTEBOOK_TASK.duration },
    ),
  ),
} as const;

export type ExampleName = keyof typeof EXAMPLES;

/** Returns whether the text is an unmodified file from one of the examples. */
export const isExampleText = (text: string): boolean =>
  Object.values(EXAMPLES).some(({ texts }) => Object.values(texts).includes(text));
