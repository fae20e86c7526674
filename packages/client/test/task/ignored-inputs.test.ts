import { deepEqual } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { openFindings } from "../../src/model/findings.ts";
import { choosePicked } from "../../src/task/inputs/picked-folder.ts";
import { layOutPicked } from "../../src/task/picked-inputs.ts";
import { newHome, Project } from "../project-folder.ts";

newHome();

/** A project after a local run. */
const LOCAL = {
  ".gitignore": "pretrained/\ndata/\ncheckpoints/\nwandb/\nlogs/\nexp/\n*.bin\nlocal.*\n.env\n",
  ...Object.fromEntries(
    "pretrained/base.pt data/train/1.csv checkpoints/last.ckpt checkpoints/sam.pth checkpoints/model.pt wandb/run/a logs/a.log exp/1/a sets/a/train.bin sets/a/make.py local.yaml local.py .env"
      .split(" ")
      .map((path) => [path, "x"]),
  ),
};

const pathsIn = (warnings: Parameters<typeof openFindings>[0] = []) =>
  openFindings(warnings).map(({ message }) => / names (\S+), but git ignores it/.exec(message)?.[1]);

/** Returns the paths about which the launch asks. */
async function missed(code: string, more = {}, command = "python train.py", inputs = ["."]) {
  const project = new Project({ ...LOCAL, "train.py": code, ...more });
  project.git("init", "-q");
  return pathsIn((await project.read(inputs, { command })).warnings);
}

describe("a git-ignored path", () => {
  for (const [path, code] of [
    ["pretrained/base.pt", 'print("base" if os.path.exists("pretrained/base.pt") else "scratch")'],
    ["pretrained/base.pt", 'path = os.path.join(ROOT, "pretrained", "base.pt")\ntorch.save(m, out)'],
    ["pretrained/base.pt", 'BASE = Path("pretrained") / "base.pt"'],
    ["pretrained/base.pt", 'p.add_argument("--init", type=str,\n  default="./pretrained/base.pt")'],
    ["pretrained/base.pt", 'p = "pretrained/base.pt"\nif exists(p): load(p)\nsave(m, "out.pt")'],
    ["pretrained/base.pt", 'model = torch.load("pretrained/base.pt")\ntorch.save(model, out)'],
    ["pretrained/base.pt", 'save(load_saved_model("pretrained/base.pt"), "out.pt")'],
    ["checkpoints/last.ckpt", 'ckpt_dir = "checkpoints"\nscore(load("checkpoints/last.ckpt"))'],
    ["pretrained/base.pt", 'import os; save(m, "a;b"); os.path.exists("pretrained/base.pt")'],
    ["logs", 'plot(glob("logs/*.log"))'],
    ["pretrained", 'load(f"pretrained/{name}.pt")'],
    ["pretrained", 'AutoModel.from_pretrained("pretrained")'],
    ["data/train", 'rows = glob("data/train/*.csv")'],
    ["data", 'DATA_DIR = "data"'],
    ["checkpoints/sam.pth", 'load("checkpoints/sam.pth")\nos.makedirs("checkpoints")'],
    ["sets/a/train.bin", 'np.memmap(os.path.join(folder, "train.bin"), mode="r")'],
    ["local.py", "try:\n    from local import *\nexcept ImportError:\n    pass"],
  ] as const)
    it(`stops the launch in ${code.replaceAll("\n", "; ")}`, async () =>
      deepEqual(await missed(code), [path]));

  it("stops the launch in settings, in a shell script and in a notebook", async () => {
    const cell = { cells: [{ source: ["import torch\n", 'torch.load("pretrained/base.pt")'] }] };
    for (const [name, text] of Object.entries({
      "c.yaml": "out_dir: exp\nmodel:\n  init: pretrained/base.pt # ours\nlogger: wandb",
      "c.json": '{"log_dir": "logs", "init": ["pretrained/base.pt"]}',
      "c.toml": 'init = "pretrained/base.pt"',
      "c.sh": "mkdir -p exp\nW=pretrained/base.pt\npython train.py --init $W >logs/a.log",
      "c.ipynb": JSON.stringify(cell, undefined, 1),
    }))
      deepEqual(await missed("", { [name]: text }, `start ${name}`), ["pretrained/base.pt"], name);
  });

  for (const code of [
    'torch.save(m, "checkpoints/model.pt")',
    'CKPT = "checkpoints/model.pt"\nif exists(CKPT): load(CKPT)\ntorch.save(m, CKPT)',
    'load("checkpoints/model.pt")\nsave(m, os.path.join(folder, "model.pt"))',
    'ModelCheckpoint(dirpath="checkpoints")\nfit(ckpt_path="checkpoints/last.ckpt")',
    'ROOT_DIR = "./exp"\nrun = os.path.join(ROOT_DIR, name)\nos.makedirs(run)',
    'p.add_argument("--output", default="exp/")',
    'SummaryWriter(f"exp/{name}")\nopen("logs/a.log", "a")\nimport wandb\nreport_to = "wandb"',
    'CIFAR10(root="./data", download=True)',
    'x = batch["data"]\nmode = "pretrained"\nd = {"data": 1}',
    '# pretrained/base.pt\n"""Reads pretrained/base.pt"""\np.add_argument("--a", help="pretrained/base.pt")',
    'load("pretrained/other.pt")\nload_dotenv(".env")',
  ])
    it(`stops nothing in ${code.replaceAll("\n", "; ")}`, async () => deepEqual(await missed(code), []));

  it("stops nothing once it is uploaded, excluded on purpose, or replaced by an argument", async () => {
    const code = 'p.add_argument("--init", default="pretrained/base.pt")';
    deepEqual(await missed(code, {}, undefined, [".", "pretrained/base.pt"]), []);
    deepEqual(await missed(code, { ".dekuperignore": "pretrained/" }), []);
    deepEqual(await missed(code, { ".dekuperignore": "pretrained/base.pt" }), []);
    deepEqual(await missed(code, {}, "python train.py --init none"), []);
  });

  it("stops nothing if a class that Hydra builds downloads it", async () => {
    const files = {
      "c.yaml": "_target_: digits.Digits\ndata_dir: data/",
      "digits.py": "MNIST(data_dir, download=True)",
    };
    deepEqual(await missed("", files, "python train.py c.yaml"), []);
  });

  it("stops the launch in a browser too", async () => {
    const code = 'load("pretrained/base.pt")\nsave(m, "checkpoints/model.pt")';
    const files = Object.entries({ ...LOCAL, "train.py": code });
    const { kept, leftOut } = await choosePicked(
      files.map(([path, text]) => ({ path, blob: new Blob([text]) })),
      true,
    );
    const file = parseTaskFile("name: a\ncommand: python train.py\nduration: 1m\ninputs: [.]");
    deepEqual(pathsIn((await layOutPicked(file, kept, [], leftOut)).warnings), ["pretrained/base.pt"]);
  });
});
