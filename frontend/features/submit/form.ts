import { MAX_WORKERS, type TaskFile, type TemplateName, taskFileSchema } from "@dekuper/protocol";

/** The form's content: text as typed, in the units of task.yaml. */
export interface TaskForm {
  readonly template: TemplateName;
  readonly name: string;
  readonly image: string;
  /** The shell command, or for pytorch the program that becomes /input/train.py. */
  readonly script: string;
  readonly env: string;
  /** What the task may reach on the Internet, with commas between. */
  readonly network: string;
  /** How many pods run the command together. */
  readonly workers: string;
  /** GPUs of each worker. */
  readonly gpus: string;
  /** Short name such as `H100`; empty: any. */
  readonly gpuModel: string;
  readonly cpu: string;
  readonly memory: string;
  readonly storage: string;
  readonly duration: string;
  readonly isolation: string;
  /** Maximum cost of the run, in tokens. If empty, the price until the time limit. */
  readonly budget: string;
  /** Time that is paid ahead. */
  readonly prepaid: string;
  /** Stop the run after this time without output in the log. If empty, never. */
  readonly idle: string;
  /** If empty, as much as `storage`. */
  readonly maxOutput: string;
}

/** What is wrong, by field. */
export type FormProblems = Partial<Record<keyof TaskForm, string>>;

const BATCH = `set -e
echo "Started on $(uname -m)"
for step in 1 2 3; do
  echo "step $step"
  sleep 1
done
echo '{"steps": 3, "accuracy": 0.98}' > /output/metrics.json
`;

const PYTORCH = `import json, torch

torch.manual_seed(0)
x = torch.linspace(-1, 1, 256).unsqueeze(1)
y = 3 * x + 0.5 + 0.05 * torch.randn_like(x)
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.2)

for step in range(200):
    loss = torch.nn.functional.mse_loss(model(x), y)
    optimizer.zero_grad()
    loss.backward()
    optimizer.step()
    if step % 20 == 0:
        print(f"step {step} loss {loss.item():.4f}")

torch.save(model.state_dict(), "/output/model.pt")
json.dump({"loss": loss.item()}, open("/output/metrics.json", "w"))
`;

const COMMON = {
  image: "",
  env: "",
  network: "",
  workers: "1",
  gpus: "0",
  gpuModel: "",
  storage: "2Gi",
  isolation: "container",
  budget: "",
  prepaid: "1h",
  idle: "",
  maxOutput: "",
};

/** Initial values for each template. */
export const starts: Readonly<Record<TemplateName, TaskForm>> = {
  batch: {
    ...COMMON,
    template: "batch",
    name: "first-batch",
    script: BATCH,
    cpu: "1",
    memory: "256Mi",
    duration: "10m",
  },
  pytorch: {
    ...COMMON,
    template: "pytorch",
    name: "first-training",
    script: PYTORCH,
    cpu: "1",
    memory: "2Gi",
    duration: "30m",
  },
  container: {
    ...COMMON,
    template: "container",
    name: "my-container",
    script: "",
    gpus: "1",
    cpu: "4",
    memory: "16Gi",
    duration: "1h",
  },
};

/** Where the form's fields stand in a task file. */
const FIELD_OF: Readonly<Record<string, keyof TaskForm>> = {
  name: "name",
  image: "image",
  command: "script",
  env: "env",
  network: "network",
  workers: "workers",
  "resources.gpu": "gpus",
  "resources.cpu": "cpu",
  "resources.memory": "memory",
  "resources.storage": "storage",
  "resources.duration": "duration",
  "resources.isolation": "isolation",
  prepaid: "prepaid",
  idle: "idle",
  budget: "budget",
  "output.maxSize": "maxOutput",
};

/** Fields that take a whole number, with the lowest and the highest. */
const COUNTS = { workers: [1, MAX_WORKERS], gpus: [0, 1024], cpu: [1, 4096] } as const;

/** The form as the task file that the command line would read, or what is wrong with each field. */
export function readForm(form: TaskForm): { file?: TaskFile; problems: FormProblems } {
  const optional = (text: string) => (text.trim() === "" ? undefined : text.trim());
  const time = (text: string) => optional(text.replaceAll(" ", ""));
  const parsed = taskFileSchema.safeParse({
    name: form.name.trim(),
    template: form.template,
    image: form.template === "container" ? optional(form.image) : undefined,
    command: form.template === "pytorch" ? undefined : optional(form.script),
    env: form.env.split("\n").flatMap((line) => (line.trim() === "" ? [] : [line.trim()])),
    network: listOf(form.network),
    resources: {
      gpu: form.gpuModel === "" ? Number(form.gpus) : `${form.gpus.trim()}x ${form.gpuModel}`,
      cpu: Number(form.cpu),
      memory: optional(form.memory),
      storage: optional(form.storage),
      duration: time(form.duration) ?? "",
      isolation: form.isolation,
    },
    workers: Number(form.workers),
    output: { maxSize: optional(form.maxOutput) },
    budget: optional(form.budget),
    prepaid: time(form.prepaid),
    idle: time(form.idle),
  });
  const problems: FormProblems = parsed.success
    ? {}
    : Object.fromEntries(
        parsed.error.issues.flatMap((issue) => {
          const depth = issue.path[0] === "env" ? 1 : 3;
          const field = FIELD_OF[issue.path.slice(0, depth).join(".")];
          return field === undefined ? [] : [[field, sentence(issue.message)]];
        }),
      );
  if (form.template === "container" && form.image.trim() === "")
    problems.image = "Enter an image by digest, or one that this network knows.";
  if (form.script.trim() === "") problems.script = "Enter a command or a program.";
  if (form.env.split("\n").some((line) => line.trim() !== "" && !line.includes("=")))
    problems.env = "Enter NAME=value on each line.";
  for (const [field, [least, most]] of Object.entries(COUNTS) as [keyof typeof COUNTS, [number, number]][]) {
    const text = form[field].trim();
    if (!/^\d+$/.test(text) || Number(text) < least || Number(text) > most)
      problems[field] = `Enter a whole number from ${least} to ${most}.`;
  }
  return parsed.success && Object.keys(problems).length === 0
    ? { file: parsed.data, problems }
    : { problems };
}

/** Splits a text at commas and spaces. Returns undefined if it has no words. */
function listOf(text: string): string[] | undefined {
  const words = text.split(/[\s,]+/).filter((word) => word !== "");
  return words.length === 0 ? undefined : words;
}

/** `expected a duration such as 6h` -> `Enter a duration such as 6h.` */
function sentence(message: string): string {
  const text = message.replace(/^Invalid input: /, "").replace(/^expected /, "Enter ");
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}
