import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { unless } from "../../../../../test/lib/needs.ts";
import { mustRepeatSetup } from "../../../../client/src/lease/order/repeat-setup.ts";
import { indexHostsOf } from "../../../../client/src/node/package-index.ts";
import { projectFiles } from "../../../../client/src/node/project-files.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { inferTask } from "../../../src/inference/infer-task.ts";
import type { InstallationOptions } from "../../../src/inference/packages/installation.ts";
import {
  BUILT,
  CONDA,
  type Files,
  INDEX,
  install,
  locked,
  POETRY,
  PROJECT,
  required,
  SETUP,
  unused,
  uvLock,
} from "../../package-projects.ts";

describe("the choice among package files", () => {
  const CHOICES: readonly (readonly [Files, string, Partial<InstallationOptions>?])[] = [
    [{ "requirements.txt": "a", "requirements-dev.txt": "b" }, "requirements.txt"],
    [{ "requirements.txt": "a", "pyproject.toml": "[tool.ruff]" }, "requirements.txt"],
    [{ "requirements.txt": "a", "setup.py": "download_data()" }, "requirements.txt"],
    [
      { "requirements.txt": "a", "pyproject.toml": BUILT },
      "requirements.txt, pyproject.toml and the project",
    ],
    [{ "requirements.txt": "-e .", "setup.py": SETUP }, "requirements.txt and the project"],
    [
      { "requirements/base.txt": "a", "requirements/train.txt": "b", "requirements/docs.txt": "c" },
      "requirements/base.txt and requirements/train.txt",
    ],
    [{ "requirements_gpu.txt": "a", "requirements_cpu.txt": "b" }, "requirements_gpu.txt"],
    [
      { "pyproject.toml": "[build-system]", "setup.cfg": "[metadata]\nname = toy" },
      "setup.cfg and the project",
    ],
    [{ "pyproject.toml": POETRY.replace("name =", "package-mode = false #") }, "pyproject.toml"],
    [{ "pyproject.toml": POETRY, "poetry.lock": "" }, "poetry.lock and the project"],
    [{ "pyproject.toml": BUILT, "uv.lock": "", "requirements.txt": "a" }, "uv.lock and the project"],
    [
      { "pyproject.toml": PROJECT, "uv.lock": "", "poetry.lock": "" },
      "poetry.lock and the project",
      { command: "poetry run x" },
    ],
    [{ "environment.yml": CONDA }, "environment.yml with micromamba"],
    [{ "environment.yaml": CONDA, "requirements.txt": "a" }, "requirements.txt"],
    [
      { "environment.yml": CONDA, "requirements.txt": "a" },
      "environment.yml with micromamba",
      { command: "conda run x" },
    ],
    [
      { "environment.yml": `${CONDA}  - pip: [-r requirements.txt]`, "requirements.txt": "a" },
      "environment.yml with micromamba",
    ],
    [{ "requirements.txt": "numpy=1.26.4=py311_0\n" }, "requirements.txt with micromamba"],
    [
      { "train.py": '# /// script\n# dependencies = ["a"]\n# ///', "requirements.txt": "b" },
      "requirements.txt and the dependencies of train.py",
    ],
    [
      { "a/requirements.txt": "a", "requirements.txt": "b", "setup.py": SETUP },
      "requirements.txt, a/requirements.txt, setup.py and the project",
      { folders: ["a", ""] },
    ],
    [
      {
        "a/pyproject.toml": PROJECT,
        "pyproject.toml": PROJECT,
        "uv.lock": '[[package]]\nsource = { virtual = "a" }',
      },
      "uv.lock",
      { folders: ["a", ""] },
    ],
    [{}, "jupyterlab", { extra: ["jupyterlab"] }],
    [{}, "uv", { command: "bash run.sh", sources: [{ path: "run.sh", text: "A=1 uv run train.py" }] }],
  ];
  for (const [files, title, more] of CHOICES)
    it(`installs ${title} from ${Object.keys(files).join(", ") || "no file"}`, async () => {
      const installation = await install(files, more);
      assert.deepEqual([installation.title, installation.said], [title, ""]);
      const left = await unused(installation.setup, files);
      assert.deepEqual(
        left.filter((path) => title.split(/,? /).includes(path)),
        [],
      );
    });

  it("installs and opens nothing if the project names no package", async () => {
    const { setup, network } = await install({
      "requirements.txt": "# none\n",
      "pyproject.toml": "[tool.ruff]\n",
    });
    assert.deepEqual([setup, network], ["", []]);
  });

  it("names the line of a file that it cannot read, and uses the others", async () => {
    const { title, said } = await install({
      "pyproject.toml": "\n[project",
      "environment.yml": "a: [",
      "requirements.txt": "a",
    });
    assert.equal(title, "requirements.txt");
    assert.match(
      said,
      /pyproject.toml: line 2 is not valid TOML.*\n.*environment.yml: line 1 is not valid YAML/,
    );
  });

  it("takes values of the wrong type for none", async () => {
    const odd =
      "project = { dependencies = 1, optional-dependencies = [2] }\ntool = 3\npackage = [1, { name = 2 }]";
    assert.equal(
      (await install({ "pyproject.toml": odd, "uv.lock": odd, "environment.yml": "- 1" })).title,
      "uv.lock",
    );
  });

  it("adds the extras that the command names, or else those that the code imports", async () => {
    const extras = `${PROJECT}[project.optional-dependencies]\nall = ["b", "c"]\nsmall = ["b"]\ncpu = ["torch"]`;
    const files = {
      "pyproject.toml": extras,
      "train.py": "import a, torch\nfrom b.x import y\ntry:\n    import c",
    };
    assert.match((await locked("", files)).setup, /--project \. --extra small --no-project-install$/m);
    assert.match(
      (await locked("", files, { command: "uv run --extra=cpu train.py" })).setup,
      /--project \. --extra cpu --no-project-install/,
    );
  });
});

it("uploads what setup reads, also if git ignores it", async () => {
  const folder = scratchFolder({
    "train.py": "",
    "requirements.txt": "-f wheels\na",
    "wheels/a.whl": "",
    ".gitignore": "wheels",
  });
  execFileSync("git", ["init", "--quiet", folder]);
  const { file, warnings } = await inferTask({ files: projectFiles(folder), command: ["train.py"] });
  assert.deepEqual(
    file.inputs?.map(({ from }) => from),
    [".", "wheels"],
  );
  assert.match(warnings[0]?.message ?? "", /^Git ignores wheels/);
});

describe("the hosts of a setup", () => {
  it("are those of the default index and of known sets, and all if they cannot be known", async () => {
    assert.deepEqual((await required("peft")).network, [...INDEX, "conda"]);
    const nested = {
      "requirements.txt": "-r a/b.txt",
      "a/b.txt": "-r b.txt\n-r ../c.txt",
      "c.txt": "a @ git+https://github.com/a/b",
    };
    assert.deepEqual((await install(nested)).network, [...INDEX, "conda", "github"]);
    assert.deepEqual(
      (await install({ "pyproject.toml": `${PROJECT}urls = { a = "https://example.org" }` })).network,
      [...INDEX, "conda"],
    );
    assert.deepEqual((await required("-i https://other.example.org\na")).network, ["*"]);
    assert.deepEqual((await required("peft", { indexHosts: undefined })).network, ["*"]);
  });

  it("are none for requirements without an index", async () => {
    const { network, setup } = await install({
      "requirements.txt": "--no-index\n-f wheels # https://example.org\nloss",
      "wheels/a.whl": "",
    });
    assert.deepEqual(network, []);
    assert.match(setup, / --no-index$/m);
  });

  it("include those of a lock file, and conda's if the image may lack its Python", async () => {
    const networkOf = async (python: string, files?: Files) => {
      const wheels = 'wheels = [{ url = "https://Mirror.example.org/a.whl" }]';
      const { network } = await locked(
        uvLock('dependencies = [{ name = "a" }]', { "a 1": wheels }, python),
        files,
      );
      return network.slice(INDEX.length);
    };
    for (const python of ["==3.10.*", ">=3.14", ">=3.9, <3.12"])
      assert.deepEqual(await networkOf(python), ["conda", "mirror.example.org"], python);
    assert.deepEqual(await networkOf(">=3.9", { ".python-version": "3.9\n" }), [
      "conda",
      "mirror.example.org",
    ]);
    for (const python of [">=3.9", ">=3.10, <4"])
      assert.deepEqual(await networkOf(python), ["mirror.example.org"], python);
  });

  it("come from this machine's pip, if it has one", { skip: unless("pip") }, async () => {
    const hosts = (await indexHostsOf(process.env)) ?? [];
    const help = execFileSync("python3", ["-I", "-m", "pip", "--isolated", "install", "--help"], {
      env: { ...process.env, PIP_CONFIG_FILE: "/dev/null" },
    });
    assert.ok(hosts.length === 2 && `${help}`.includes(`https://${hosts[0]}/simple`), `${hosts}`);
    assert.equal(await indexHostsOf({ PATH: "/nonexistent" }), undefined);
  });
});

describe("a project's torch", () => {
  it("is the image's, without a warning, if nothing rules that out", async () => {
    for (const text of [
      "torch\ntorchvision",
      "torch>=2.0,<3",
      "torch==2.1; sys_platform == 'darwin'",
      "-i https://example.org/cu118\ntorch",
    ]) {
      const { cuda, said } = await required(text);
      assert.deepEqual([cuda, said], [undefined, ""], text);
    }
  });

  it("gets a warning and its CUDA if it is pinned", async () => {
    for (const [text, cuda] of [
      ["torch==2.4.0", "12.1"],
      ["Torch ~= 2.5.1 \\\n  --hash=sha256:00", "12.4"],
      ["torch<2.1", "11.7"],
      ["torch>=2.12", "13.0"],
      ["torch<2.8", "12.6"],
      ["torch==2.4.0+cu118", "11.8"],
      ["--extra-index-url https://example.org/whl/cu124/\ntorch==2.4.0", "12.4"],
      ["torch @ https://example.org/torch-2.4.0%2Bcu118-cp311-cp311-linux_x86_64.whl", "11.8"],
      ["torch\ntorchvision==0.23.0", "12.8"],
      ["vllm==0.6.3", undefined],
    ] as const) {
      const installation = await required(text);
      assert.equal(installation.cuda, cuda, text);
      assert.match(
        installation.said,
        /^requirements.txt asks for .* If the image's torch does not fit/m,
        text,
      );
    }
    assert.equal((await required("torch==2.4.0", { gpus: 0 })).cuda, undefined);
  });

  it("gets no warning if the images fit its range", async () => {
    for (const text of ["torch>=2.7", "torch>=2.9", "torch>=2.2,<2.20"])
      assert.equal((await required(text)).said, "", text);
  });

  it("gets only the cards that its packages are compiled for", async () => {
    for (const [text, capability] of [
      ["torch\nnumpy", undefined],
      ["torch==1.12.1", "3.7-7.5"],
      ["torch==2.0.1", "3.7-8.9"],
      ["torch==2.4.0", "5.0-9.0"],
      ["torch==2.7.1+cu128", "7.5"],
      ["torch==2.9.0", "7.0"],
      ["torch>=2.9", "7.0"],
      ["torch==2.12.0", "7.5"],
      ["torch==2.4.0\nflash_attn", "8.0-9.0"],
      ["torch==1.12.1\nflash-attn", "3.7-7.5"],
      ["vllm", "7.5"],
      ["vllm==0.6.3", "7.0"],
      ["bitsandbytes", "6.0"],
    ] as const)
      assert.equal((await required(text)).capability, capability, text);
    assert.equal((await required("vllm", { gpus: 0 })).capability, undefined);
  });

  it("gets a warning if it cannot use the GPUs", async () => {
    assert.match((await required("torch==2.4.0+cpu")).said, /cannot use the GPUs/);
    assert.match(
      (await install({ "environment.yml": `${CONDA}  - pytorch\n  - cpuonly` })).said,
      /cannot use the GPUs/,
    );
  });

  it("is what a lock file installs on Linux", async () => {
    const edges = `dependencies = [{ name = "torch", version = "2.9.0", marker = "sys_platform != 'linux'" }, { name = "timm" }]`;
    const packages = {
      "timm 1": `dependencies = [{ name = "torch", version = "2.8.0", marker = "sys_platform == 'linux'" }]`,
      "torch 2.9.0": "",
      "torch 2.8.0": 'dependencies = [{ name = "nvidia-cuda-runtime-cu12" }]',
      "nvidia-cuda-runtime-cu12 12.9.79": "",
    };
    const { cuda, said, setup } = await locked(uvLock(edges, packages));
    assert.equal(cuda, "12.9");
    assert.match(said, /^uv.lock asks for torch==2.8.0, so setup downloads it/);
    assert.match(setup, /--own-torch/);
    const optional = await locked(uvLock('optional-dependencies = { gpu = [{ name = "timm" }] }', packages));
    assert.deepEqual([optional.cuda, optional.said], [undefined, ""]);
    assert.doesNotMatch(optional.setup, /--own-torch/);
  });

  it("is the release for the chosen one of conflicting extras", async () => {
    const edge = (version: string, sign: string) =>
      `{ name = "torch", version = "${version}", marker = "extra ${sign}= 'extra-3-toy-gpu'" }`;
    const lock = uvLock(`dependencies = [${edge("2.8.0", "!")}, ${edge("2.8.0+cu126", "=")}]`, {
      "torch 2.8.0": "",
      "torch 2.8.0+cu126": "",
    });
    const files = { "pyproject.toml": `${PROJECT}optional-dependencies = { gpu = [] }` };
    assert.equal((await locked(lock, files)).cuda, "12.8");
    assert.equal((await locked(lock, files, { command: "uv run --extra gpu train.py" })).cuda, "12.6");
  });

  it("follows the plain list of setup.py, and not its extras", async () => {
    const cudaOf = async (words: string) =>
      (await install({ "setup.py": SETUP.replace("()", `(${words})`) })).cuda;
    assert.equal(await cudaOf('install_requires=["a[b]", # it\'s old\n "torch==2.4.0"]'), "12.1");
    assert.equal(await cudaOf('extras_require={"old": ["torch==2.4.0"]}'), undefined);
  });

  it("has the CUDA of poetry.lock and of environment.yml", async () => {
    const lock = '[[package]]\nname = "torch"\nversion = "2.3.1+cu118"';
    assert.equal((await install({ "pyproject.toml": POETRY, "poetry.lock": lock })).cuda, "11.8");
    assert.equal((await install({ "pyproject.toml": `${POETRY}torch = "~2.5"` })).cuda, "12.4");
    assert.equal(
      (await install({ "environment.yml": `${CONDA}  - pytorch::pytorch=2.4\n  - pytorch-cuda=12.4` })).cuda,
      "12.4",
    );
  });

  it("comes with another Python if the pins are too old for the image's", async () => {
    const files = { "requirements.txt": "scipy==1.7.3\nnumpy<1.20", "train.py": "import torch" };
    const { said, setup } = await install(files);
    assert.match(said, /numpy<1.20, which is too old .* Python 3.9/);
    assert.match(setup, /--python '<3.10' --fallback-python 3.9 .* --imports torch$/m);
    assert.equal((await required("numpy<2")).said, "");
  });

  it("comes with Python 3.15 if the project asks for it", async () => {
    const script = { "train.py": "import profiling.sampling, torch" };
    const declared = await install({ ...script, "pyproject.toml": `${PROJECT}requires-python = ">=3.15"` });
    assert.match(declared.setup, /--python '>=3.15' --fallback-python 3.15 --imports torch$/m);
    assert.equal(declared.said, "");
    const chosen = await locked(uvLock("", {}), { ...script, ".python-version": "3.15\n" });
    assert.match(chosen.setup, /--fallback-python 3.15 /);
  });

  it("ignores the .python-version of a folder above the project", async () => {
    const project = { "a/pyproject.toml": PROJECT, "a/uv.lock": uvLock("", {}), "a/train.py": "" };
    const options = { folders: ["a", ""], script: "a/train.py" };
    const { setup } = await install({ ...project, ".python-version": "3.14\n" }, options);
    assert.match(setup, /--uv-sync/);
    assert.equal(setup, (await install(project, options)).setup);
  });
});

it("warns if GPUs are rented for a JAX without CUDA", async () => {
  for (const text of ["jax", "jax[cpu]\njaxlib"])
    assert.match((await required(text)).said, /jax without CUDA/);
  assert.match(
    (await install({ "train.py": "import jax", "requirements.txt": "flax" })).said,
    /jax without CUDA/,
  );
  for (const text of ["jax[cuda12]", "jax\njax-cuda12-plugin"]) assert.equal((await required(text)).said, "");
  assert.equal((await required("jax", { gpus: 0 })).said, "");
});

it("a build without CUDA is no mistake if another framework may use the GPUs", async () => {
  const saidOf = async (code: string, list: string): Promise<string> =>
    (await install({ "train.py": code, "requirements.txt": list })).said;
  assert.doesNotMatch(await saidOf("import jax, torch", "jax[cuda12]\ntorch==2.4.0+cpu"), /without CUDA/);
  assert.doesNotMatch(await saidOf("import jax, torch", "jax\ntorch"), /without CUDA/);
  assert.doesNotMatch(await saidOf("import tensorflow", "jax\ntensorflow"), /without CUDA/);
  assert.doesNotMatch(await saidOf("import flax, torch\nloss.backward()", "flax\ntorch"), /without CUDA/);
  assert.match(await saidOf("import flax, torch", "flax\ntorch"), /jax without CUDA/);
});

it("repeats a kept machine's installers always, and other lines after an edit of what they name", () => {
  const repeats = (setup: string, path: string) => {
    const run = (digest: string) =>
      ({ spec: { setup }, inputs: { files: { digests: [[path, digest]] } } }) as never;
    return mustRepeatSetup(run("1"), run("2"));
  };
  assert.equal(repeats("# Installs it\ndekuper-install --project .\n. dekuper-activate\n", "ops.yaml"), true);
  assert.equal(repeats("dekuper-install -r requirements.txt", "train.py"), true);
  const setup = "mkdir once\ndekuper-install --project . --local ops";
  assert.deepEqual(
    ["ops/a.py", "csrc/a.cu", "train.py"].map((path) => repeats(setup, path)),
    [true, true, false],
  );
  assert.deepEqual(
    ["pip install .", "pip install ./lib[x]", "pip install -e ."].map((line) => repeats(line, "lib/a.py")),
    [true, true, false],
  );
});

describe("unused package files", () => {
  const FILES = {
    "requirements.txt": "-r requirements/base.txt",
    "requirements/base.txt": "a",
    "requirements/dev.txt": "b",
    "environment.yml": CONDA,
    "pyproject.toml": PROJECT,
    "uv.lock": "version = 1",
    "setup.cfg": "[flake8]",
    "docs/requirements.txt": "c",
    "job/requirements.txt": "d",
    "install.sh": "uv sync\nconda env create",
  };
  const REQUIREMENTS = ["requirements.txt", "requirements/base.txt", "requirements/dev.txt"];

  it("are those near the command that list packages", async () => {
    const all = ["environment.yml", "pyproject.toml", ...REQUIREMENTS, "uv.lock"];
    assert.deepEqual(await unused("# pip install -r requirements.txt\npython train.py", FILES), all);
    assert.deepEqual(await unused("python job/train.py", FILES), all.toSpliced(1, 0, "job/requirements.txt"));
  });

  it("are not those that a line names, includes, or reads by itself", async () => {
    const script =
      "pip install -r /input/requirements.txt -e '.[a]'\ncd job && pip install -r ./requirements.txt";
    assert.deepEqual(await unused(script, FILES), ["environment.yml", "requirements/dev.txt", "uv.lock"]);
    assert.deepEqual(await unused("sh install.sh", FILES), REQUIREMENTS);
  });
});
