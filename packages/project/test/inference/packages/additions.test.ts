import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { narrowedNetwork } from "../../../../client/src/lease/order/repair-hosts.ts";
import { readInputs } from "../../../../client/src/node/inputs.ts";
import { projectFiles } from "../../../../client/src/node/project-files.ts";
import { reviewForLightMarket } from "../../../../client/src/task/light-market.ts";
import { packageIndexHostsOf } from "../../../../client/src/task/needed-hosts.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { installerArgumentsIn, withInstaller } from "../../../src/command/installer.ts";
import { inferTask } from "../../../src/inference/infer-task.ts";
import { type SetupAdditions, withSetupAdditions } from "../../../src/inference/packages/additions.ts";
import { findPackageRemedy } from "../../../src/inference/packages/remedies.ts";
import { CONDA, INDEX, install, POETRY, PROJECT, required } from "../../package-projects.ts";

delete process.env.VIRTUAL_ENV;
const SITE = "study/.venv/lib/python3.12/site-packages";
const EXTRAS = `${PROJECT}[project.optional-dependencies]\nall = ["webcolors", "b"]\ncolours = ["webcolors"]\n`;

/** Makes the project `study`, with the package `labkit` beside it. */
function aLab(own: Record<string, string> = {}) {
  const home = scratchFolder({
    "labkit/pyproject.toml": '[project]\nname = "lab-kit"',
    "labkit/labkit.py": "",
    "labkit/.gitignore": "data",
    "labkit/data/patients.csv": "",
    "study/train.py": "",
    "study/.venv/pyvenv.cfg": "",
    [`${SITE}/POT-1.dist-info/RECORD`]: "ot/__init__.py,,",
    ...Object.fromEntries(Object.entries(own).map(([path, text]) => [`study/${path}`, text])),
  });
  const root = join(home, "study");
  const files = { ...projectFiles(root), indexHosts: async () => INDEX };
  return {
    root,
    files,
    infer: (requested?: SetupAdditions) => inferTask({ files, command: ["train.py"], requested }),
    add: (fields: object, additions: SetupAdditions) => {
      const task = { template: "pytorch", command: "true", resources: { duration: "1h" }, ...fields };
      return withSetupAdditions(parseTaskFile(JSON.stringify(task), "task.yaml", "job"), additions, {
        files,
        from: "",
        folder: "",
      });
    },
    installEditable: () => {
      const metadata = join(home, SITE, "lab_kit-1.dist-info");
      mkdirSync(metadata);
      writeFileSync(
        join(metadata, "direct_url.json"),
        JSON.stringify({ url: `file://${home}/labkit`, dir_info: { editable: true } }),
      );
    },
  };
}

describe("--with and --extra", () => {
  it("reach the installer with every kind of project", async () => {
    const requested = { with: ["a[b,c]>=1,<2,six"], extra: ["Colours"] };
    for (const more of [
      {},
      { "requirements.txt": "--no-index\na" },
      { "uv.lock": "" },
      { "poetry.lock": "" },
      { "environment.yml": CONDA },
    ]) {
      const { setup, network } = await install({ "pyproject.toml": EXTRAS, ...more }, { requested });
      assert.match(setup, /--extra colours .*--with 'a\[b,c\]>=1,<2' --with six$/m);
      assert.deepEqual(network.slice(0, 2), INDEX);
    }
  });

  it("open the host of a repository, which providers then check", async () => {
    const { setup, network } = await install({}, { requested: { with: ["git+https://github.com/a/b"] } });
    assert.deepEqual(await packageIndexHostsOf({ script: setup, env: {}, network }, undefined), [
      "github.com",
    ]);
  });

  it("set the CUDA version of another torch", async () => {
    assert.equal((await required("torch==2.8.0", { requested: { with: ["torch==2.4.0"] } })).cuda, "12.1");
  });

  it("extend a task file's call of the installer, or follow its setup", async () => {
    const { add } = aLab({ "pyproject.toml": EXTRAS });
    const called = await add(
      { setup: "dekuper-install --project .\nmake", inputs: ["."] },
      { extra: ["colours"] },
    );
    assert.deepEqual(
      [called.setup, called.inputs?.length],
      ["dekuper-install --extra colours --project .\nmake\n", 1],
    );
    const marked = `a; os_name != '$(id) "$&'`;
    const { setup, network } = await add({ setup: ["make"], network: ["wandb"] }, { with: [marked] });
    assert.deepEqual(installerArgumentsIn(`${setup}`), ["--on-top", "--with", marked]);
    assert.match(`${setup}`, /^make\n.*\n\. dekuper-activate\n$/);
    assert.deepEqual(network, ["wandb", ...INDEX]);
  });
});

describe("--apt and --setup", () => {
  it("run before and after the packages, and appear in the summary", async () => {
    const { setup, network, resources } = await aLab().add(
      { setup: "# Builds it\nmake" },
      { apt: ["jq,sox"], setup: ["a\nb"] },
    );
    assert.equal(
      setup,
      "# Builds it, with jq, sox from apt, then runs a b\ndekuper-apt jq sox\nmake\na\nb\n",
    );
    assert.deepEqual([network, resources.isolation], [["*"], "user-namespace"]);
    const spec = { image: "torch", command: [], setup: withInstaller(`${setup}`, "torch") };
    assert.throws(
      () => reviewForLightMarket(spec as never, [], { light: "namespaces", images: { torch: "" } } as never),
      /--apt: a light market/,
    );
  });

  it("open the hosts in a line's script, and stop at a line that fails", async () => {
    const { add } = aLab({ "get.sh": "curl https://data.example.org/a" });
    assert.deepEqual((await add({}, { setup: ["sh get.sh"] })).network, ["data.example.org"]);
    const { setup } = await add({}, { setup: ["false && true", "true"] });
    assert.equal(spawnSync("sh", ["-ec", `${setup}`]).status, 1);
  });
});

it("refuses an addition that cannot work", async () => {
  const { add } = aLab({ "pyproject.toml": EXTRAS });
  for (const value of ["", "a b", "--pre", "a=1", "a\nb", "requirements.txt", "../gone", "../labkit/data"])
    await assert.rejects(add({}, { with: [value] }), /--with: got/, value);
  for (const value of ["", "-y", "jq;id", "python3-"])
    await assert.rejects(add({}, { apt: [value] }), /--apt: got/, value);
  await assert.rejects(add({}, { extra: ["colors"] }), /has only all and colours/);
  await assert.rejects(aLab().infer({ extra: ["a"] }), /no pyproject.toml/);
  await assert.rejects(add({ template: "batch" }, { with: ["a"] }), /neither pip nor apt/);
  await assert.rejects(
    add({ setup: "#!/usr/bin/env python3\npass" }, { setup: ["a"] }),
    /not a shell script/,
  );
});

describe("a package beside the project", () => {
  const UV = `${PROJECT.replace('"a"', '"lab-kit"')}[tool.uv.sources]\nlab-kit = { path = "../labkit" }`;
  const UPLOAD = { from: "../labkit", to: ".dekuper-packages/1/labkit" };
  const AS_SOURCE = /--source '?lab-kit=.dekuper-packages\/1\/labkit/;

  it("is uploaded without what git ignores there, and the plan says so", async () => {
    const { root, infer } = aLab({ "requirements.txt": "-e ../labkit" });
    const { file, warnings } = await infer();
    assert.deepEqual(
      warnings.map(({ message }) => message),
      ["requirements.txt takes lab-kit from ../labkit, so that is uploaded too."],
    );
    const paths = (await readInputs(file, root)).files.map(({ path }) => path);
    assert.deepEqual(
      paths.filter((path) => /labkit\.py|patients/.test(path)),
      [`${UPLOAD.to}/labkit.py`],
    );
  });

  it("replaces its name wherever pip would ask the index for it", async () => {
    for (const own of [
      { "pyproject.toml": UV, "requirements.txt": "lab-kit" },
      { "pyproject.toml": `${POETRY}lab-kit = { path = "../labkit" }` },
    ]) {
      const { file } = await aLab(own).infer();
      assert.match(`${file.setup}`, AS_SOURCE);
      assert.deepEqual(file.inputs?.at(-1), UPLOAD);
    }
  });

  it("comes from the user's environment if the project imports or lists it, unless --with pins a release", async () => {
    for (const [own, requested, isUploaded] of [
      [{ "train.py": "def main():\n    import labkit" }, undefined, true],
      [{ "requirements.txt": "lab_kit==1" }, undefined, true],
      [{ "requirements.txt": "lab_kit" }, { with: ["lab-kit==1"] }, false],
      [{ "train.py": "import labkit", "labkit.py": "" }, undefined, false],
      [{}, undefined, false],
    ] as const) {
      const lab = aLab(own);
      lab.installEditable();
      assert.equal(
        AS_SOURCE.test(`${(await lab.infer(requested)).file.setup}`),
        isUploaded,
        JSON.stringify(own),
      );
    }
  });

  it("is named if its path is another machine's, and --with supplies it", async () => {
    const { infer } = aLab({ "pyproject.toml": UV.replace("../labkit", "/home/colleague/kit") });
    assert.match(
      (await infer()).warnings[0]?.message ?? "",
      /^lab-kit at \/home\/colleague\/kit will not be installed.*--with PATH/,
    );
    const { file, warnings } = await infer({ with: ["../labkit"] });
    assert.match(`${file.setup}`, /--moved '?\/home\/colleague\/kit=.dekuper-packages\/1\/labkit/);
    assert.deepEqual(warnings, []);
  });
});

it("does not fetch the source of a development tool that the code does not import", async () => {
  const pyproject = `${PROJECT}[dependency-groups]\ndev = ["tool", "rich>13"]\n[tool.uv.sources]\ntool = { git = "https://github.com/a/b" }`;
  const { setup, network } = await install({ "pyproject.toml": pyproject, "train.py": "import rich" });
  assert.deepEqual(installerArgumentsIn(setup), ["--project", ".", "--package", "rich>13"]);
  assert.deepEqual(network, [...INDEX, "conda"]);
});

it("gives up the hosts for repairs only if no provider allows them", () => {
  const network = [...INDEX, "conda"];
  assert.deepEqual(narrowedNetwork(network, [INDEX]), INDEX);
  assert.equal(narrowedNetwork(network, [INDEX, undefined]), undefined);
  assert.equal(narrowedNetwork(network, [["wandb"]]), undefined);
});

it("finds the flag that supplies what a run lacked", async () => {
  const { files } = aLab({ "pyproject.toml": EXTRAS });
  for (const [lack, expected] of [
    [{ module: "webcolors" }, "extra colours"],
    [{ module: "labkit.io" }, "with ../labkit"],
    [{ module: "sklearn" }, "with scikit-learn"],
    [{ module: "ot" }, "with pot"],
    [{ module: "un_known" }, undefined],
    [{ module: "Bio.Seq" }, "with biopython"],
    [{ module: "pkg_resources" }, "with setuptools<81"],
    [{ program: "dotenv" }, "with python-dotenv"],
    [{ module: "imp" }, undefined],
    [{ program: "ffprobe" }, "apt ffmpeg"],
    [{ program: "pyhton" }, undefined],
    [{ error: "InvalidCxxCompiler: No working C++ compiler found" }, "apt g++"],
    [{ error: "ImportError: libGL.so.1: cannot open shared object file" }, "apt libgl1"],
    [{ error: "OSError: libglib-2.0.so.0: cannot open shared object file" }, "apt libglib-2.0.so.0"],
    [{ error: 'ImportError: Library "GLU" not found.' }, "apt libglu1-mesa"],
    [{ error: "ImportError: ('Unable to load OpenGL library', 'GL')" }, "apt libgl1,libglu1-mesa"],
    [{ error: "ImportError:\n HINT: make sure you have OpenGL installed." }, "apt libgl1,libglu1-mesa"],
    [{ error: "OSError: sndfile library not found" }, "apt libsndfile1"],
    [{ error: "ImportError: Unable to find zbar shared library" }, "apt libzbar.so"],
    [{ error: "OSError: ./build/libown.so: cannot open shared object file" }, undefined],
    [{ error: "ImportError: libcudart.so.11.0: cannot open shared object file" }, undefined],
    [{ program: "nvidia-smi", isInstalledHere: true }, undefined],
    [{ error: "ImportError: This task needs the package webcolors." }, "extra colours"],
    [{ error: "ImportError: Run `pip install toy[all]`." }, "extra all"],
    [{ error: "ImportError: Please pip install 'accelerate>=0.26.0'." }, "with accelerate>=0.26.0"],
    [{ error: "ValueError: webcolors has no such colour" }, undefined],
  ] as const) {
    const found = await findPackageRemedy(lack, { files });
    assert.equal(found && `${found.flag} ${found.value}`, expected);
  }
  const script = 'import setuptools\nsetuptools.setup(extras_require={"vmas": ["vmas>=1.3"]})';
  assert.equal((await findPackageRemedy({ module: "vmas" }, aLab({ "setup.py": script })))?.flag, "extra");
});

it("takes a missing module's package from a lock file only if it comes from the default index", async () => {
  const locked = (name: string, source: string) =>
    `[[package]]\nname = "${name}"\nversion = "1.2"\n${source}\n`;
  const { files } = aLab({
    "uv.lock": [
      locked("open-kit", 'source = { registry = "https://index.example.org/simple" }'),
      locked("house-kit", 'source = { registry = "https://corp.example.org/simple" }'),
      locked("git-kit", 'source = { git = "https://example.org/kit" }'),
    ].join(""),
    "poetry.lock": locked("verse", ""),
  });
  const project = { files: { ...files, indexHosts: async () => ["index.example.org"] } };
  const found = ["open_kit", "house_kit", "git_kit", "verse"].map((module) =>
    findPackageRemedy({ module }, project),
  );
  assert.deepEqual(
    (await Promise.all(found)).map((one) => one?.value),
    ["open-kit==1.2", undefined, undefined, "verse==1.2"],
  );
});

describe("--image-torch", () => {
  const PINS = ["torch==2.0.1+cpu", "torchvision==0.15.2", "nvidia-cuda-runtime-cu11==11.7.99"];
  const lock = PINS.map((pin) => pin.replace(/(.*)==(.*)/, '[[package]]\nname = "$1"\nversion = "$2"')).join(
    "\n",
  );
  const PROJECTS = [
    { "requirements.txt": PINS.join("\n") },
    { "pyproject.toml": `[project]\nname = "toy"\ndependencies = ${JSON.stringify(PINS)}` },
    { "pyproject.toml": PROJECT, "uv.lock": lock },
    { "pyproject.toml": POETRY, "poetry.lock": lock },
    { "environment.yml": "dependencies: [pytorch=2.0.1, pytorch-cuda=11.7]" },
  ];
  const planned = (files: Record<string, string>, requested?: SetupAdditions, command = ["train.py"]) =>
    inferTask({ files: aLab(files).files, command, gpu: "1", requested });

  it("plans for the image's torch, as `--with torch` does, whichever file pins another", async () => {
    for (const files of PROJECTS) {
      const { warnings } = await planned(files);
      assert.match(warnings.map(({ message }) => message).join(), /--image-torch avoids that/);
      for (const requested of [{ imageTorch: true }, { with: ["torch"] }]) {
        const { file, warnings } = await planned(files, requested);
        assert.deepEqual(
          [warnings, file.resources.cuda, file.resources.capability],
          [[], undefined, undefined],
        );
        assert.doesNotMatch(String(file.setup), /--own-torch|--python/);
        assert.match(String(file.setup), /dekuper-install .*--(image-|with )torch/);
      }
    }
  });

  it("names another pin that the image's Python cannot install, until --with lifts it", async () => {
    const files = { "requirements.txt": "torch==1.8.0\nnumpy==1.19.5" };
    assert.match((await planned(files, { imageTorch: true })).warnings[0]?.message ?? "", /--with numpy$/);
    assert.deepEqual((await planned(files, { imageTorch: true, with: ["numpy"] })).warnings, []);
  });

  it("reaches the installer of a task file", async () => {
    const { setup } = await aLab().add({ setup: "dekuper-install -r a.txt" }, { imageTorch: true });
    assert.deepEqual(installerArgumentsIn(String(setup)), ["--image-torch", "-r", "a.txt"]);
  });

  it("is refused if something else would install a pin", async () => {
    const [files = {}] = PROJECTS;
    const imageTorch = true;
    await assert.rejects(
      aLab().add({ setup: "pip install -r a.txt" }, { imageTorch }),
      /without dekuper-install/,
    );
    await assert.rejects(planned(files, { imageTorch, with: ["torch==2.5"] }), /exclude each other/);
    for (const step of ["uv sync", "poetry install", "pip install -r requirements.txt"])
      await assert.rejects(
        planned(files, { imageTorch }, [`${step} && python train.py`]),
        /the command itself/,
      );
  });
});
