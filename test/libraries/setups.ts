/** Each kind of project for which a setup is generated. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { it } from "node:test";
import { inferTask } from "@dekuper/client";
import { projectFiles } from "@dekuper/client/node";
import { withInstaller } from "../../packages/project/src/command/installer.ts";
import type { PackageRequests } from "../../packages/project/src/inference/packages/requested-packages.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { sized } from "../kit/sizes.ts";
import { runInImage, WITHOUT } from "./image-root.ts";

interface Case {
  readonly files: Readonly<Record<string, string | Uint8Array>>;
  /** What its author has run at home, such as `uv lock`. */
  readonly before?: string;
  /** What changes between the two setups. */
  readonly edit?: string;
  readonly command: string;
  readonly requested?: PackageRequests;
  readonly lacksUv?: boolean;
  readonly log: readonly RegExp[];
}

const TRAIN = `import sys, webcolors
from importlib.metadata import version
print("trained", webcolors.name_to_hex("teal"), "torch", version("torch"), "python 3.%d" % sys.version_info[1])
`;
const WITH_IMAGE = /^trained #008080 torch 2\.6\.0\+debian python 3\.13$/m;
const PIP_SEES = "pip show webcolors";
const SEEN = /^Name: webcolors$/m;
const PACKAGE = { "src/toy/__init__.py": "", "scripts/train.py": `import toy\n${TRAIN}` };
const project = (more: string) =>
  `[project]\nname = "toy"\nversion = "1"\nrequires-python = ">=3.10"\n${more}`;
const SETUPTOOLS = '\n[build-system]\nrequires = ["setuptools"]\nbuild-backend = "setuptools.build_meta"\n';
const POETRY = `[tool.poetry]\nname = "toy"\nversion = "1"\n[tool.poetry.dependencies]\npython = "^3.10"\nwebcolors = "^24.6"
[build-system]\nrequires = ["poetry-core"]\nbuild-backend = "poetry.core.masonry.api"\n`;
/** Makes a wheel that passes for another torch, and an index page for it. */
const OTHER_TORCH = `mkdir wheels && python3 -c 'import zipfile
with zipfile.ZipFile("wheels/torch-99-py3-none-any.whl", "w") as wheel:
    for name, text in dict(METADATA="Metadata-Version: 2.1\\nName: torch\\nVersion: 99", WHEEL="Wheel-Version: 1.0\\nRoot-Is-Purelib: true", RECORD="").items():
        wheel.writestr("torch-99.dist-info/" + name, text)'`;
/** Adds its companions, and a library that pins it. */
const TORCH_FAMILY = `mkdir wheels && python3 -c 'import zipfile
needs = dict(torch=["nvidia-cudnn-cu12==99"], torchvision=["torch==99"], nvidia_cudnn_cu12=[], pinner=["torch==99"])
for name, lines in needs.items():
    with zipfile.ZipFile(f"wheels/{name}-99-py3-none-any.whl", "w") as wheel:
        metadata = f"Metadata-Version: 2.1\\nName: {name}\\nVersion: 99" + "".join(f"\\nRequires-Dist: {line}" for line in lines)
        for file, text in dict(METADATA=metadata, WHEEL="Wheel-Version: 1.0\\nRoot-Is-Purelib: true", RECORD="").items():
            wheel.writestr(f"{name}-99.dist-info/{file}", text)'`;
const ON_IMAGE_TORCH = {
  requested: { imageTorch: true },
  command: "python train.py && ! pip show -q nvidia-cudnn-cu12",
  log: [WITH_IMAGE, /^vision 0\.\d+/m],
};
const WITH_VISION = `${TRAIN}print("vision", version("torchvision"))\n`;
const ALONE = `${TRAIN}import importlib.util\nprint("vision", importlib.util.find_spec("torchvision"))\n`;

const CASES: Readonly<Record<string, Case>> = {
  "requirements.txt and setup.py, with the image's torch and torchrun": {
    files: {
      ...PACKAGE,
      "scripts/train.py": `import toy, torch, torchvision\nprint("kept", torchvision.ops.nms(torch.ones(1, 4), torch.ones(1), 0.5))\n${TRAIN}`,
      "requirements.txt": Buffer.from("\ufeff-r requirements/base.txt\r\ntorchvision\r\n", "utf16le"),
      "requirements/base.txt": "torch>=2\nwebcolors\n",
      "setup.py":
        'from setuptools import setup\nsetup(name="toy", package_dir={"": "src"}, packages=["toy"])\n',
    },
    lacksUv: true,
    command: `torchrun scripts/train.py && ${PIP_SEES}`,
    log: [WITH_IMAGE, /^kept tensor\(\[0\]\)/m, SEEN],
  },
  "OpenCV without a desktop, a pin of conda itself, and an import that no file lists": {
    files: {
      "train.py": "import cv2, tabulate\nprint('seen', cv2.CV_8U)",
      "requirements.txt": "opencv-python\nconda==24.1.2\n",
    },
    command: "python train.py",
    log: [/^seen 0$/m, /index lacks conda==24.1.2/],
  },
  "a freeze of conda on Windows": {
    files: {
      "train.py": TRAIN,
      "requirements.txt":
        "# für\r\nwebcolors @ file:///C:/b/work\r\npywin32==306\r\n-e ../lib\r\n-c pins.txt\r\n",
      "pins.txt": "webcolors==1.13",
    },
    command: `python train.py && ${PIP_SEES}`,
    log: [WITH_IMAGE, /^Version: 1\.13$/m],
  },
  "a pin of a torch that needs an executable stack, apart from the image's torchvision": {
    files: { "train.py": ALONE, "requirements.txt": "-f wheels\ntorch==1.99\nwebcolors\n" },
    before: OTHER_TORCH.replaceAll("99", "1.99"),
    command: `python train.py && ${PIP_SEES} && printenv GLIBC_TUNABLES`,
    log: [
      /^torch==1\.99 does not fit .* its own Python 3\.10 and torch.*With --image-torch/m,
      /^trained #008080 torch 1\.99 /m,
      /^vision None$/m,
      SEEN,
      /execstack=2$/m,
    ],
  },
  "--image-torch for a freeze of another torch": {
    ...ON_IMAGE_TORCH,
    files: {
      "train.py": WITH_VISION,
      "requirements.txt":
        "-f wheels\n-c pins.txt\ntorch==2.4.0\ntorchvision==0.19.0\nnvidia-cudnn-cu12==99\npinner==99\nwebcolors\n",
      "pins.txt": "torch<2.5\n",
    },
    before: TORCH_FAMILY,
  },
  "bare names of --with, in place of the pins of pyproject.toml": {
    ...ON_IMAGE_TORCH,
    files: {
      "train.py": WITH_VISION,
      "pyproject.toml": project('dependencies = ["webcolors==0", "torch==2.4.0", "torchvision~=0.19.0"]'),
    },
    requested: { with: ["torch", "webcolors"] },
  },
  "--image-torch for uv.lock with its own Python": {
    ...ON_IMAGE_TORCH,
    files: {
      "train.py": WITH_VISION,
      "pyproject.toml": project(
        'dependencies = ["webcolors", "torchvision==99", "pinner"]\n[tool.uv]\nfind-links = ["wheels"]',
      ),
    },
    before: `${TORCH_FAMILY} && uv lock && echo 3.11 >.python-version`,
  },
  "--image-torch for poetry.lock, with a NumPy that is too old": {
    ...ON_IMAGE_TORCH,
    requested: { imageTorch: true, with: ["numpy>=2"] },
    files: {
      ...PACKAGE,
      "train.py": `import toy\n${WITH_VISION}`,
      "pyproject.toml": POETRY.replace(
        "[build",
        'torch = "2.4.0"\ntorchvision = "0.19.0"\nnumpy = "1.26.4"\n[build',
      ),
    },
    before: "uv tool run poetry lock",
    lacksUv: true,
    command: `poetry run ${ON_IMAGE_TORCH.command} && ${PIP_SEES}`,
    log: [...ON_IMAGE_TORCH.log, SEEN],
  },
  "--image-torch for environment.yml": {
    ...ON_IMAGE_TORCH,
    files: {
      "train.py": WITH_VISION,
      "environment.yml":
        "channels: [conda-forge]\ndependencies: [python=3.10, pytorch=2.1, torchvision, pytorch-cuda=12.1, pip: [webcolors]]\n",
    },
  },
  "a package that needs another torch": {
    files: {
      "train.py": ALONE,
      "requirements.txt": "-f wheels\n./own\nwebcolors\n",
      "own/setup.py": 'import setuptools\nsetuptools.setup(name="own", install_requires=["torch==99"])\n',
    },
    before: OTHER_TORCH,
    command: "python train.py",
    log: [/environment with its own torch/, /^trained #008080 torch 99 /m],
  },
  "pins that are too old for the image's Python": {
    files: {
      "train.py": "import numpy, sys\nprint(numpy.__version__, sys.version)",
      "requirements.txt": "numpy==1.19.5\n",
    },
    command: "python train.py",
    log: [/^numpy==1\.19\.5 does not fit .* its own Python 3\.9/m, /^1\.19\.5 3\.9\./m],
  },
  "a project that requires Python 3.15": {
    files: {
      "train.py": "import profiling, sys, webcolors\nprint(sys.version)",
      "pyproject.toml": project('dependencies = ["webcolors"]').replace("3.10", "3.15"),
    },
    command: "python train.py",
    log: [/^Python >=3\.15 does not fit .* its own Python 3\.15/m, /^3\.15\./m],
  },
  "a flat layout that setuptools refuses, with an extra, under uv run": {
    files: {
      "toy/__init__.py": "",
      "configs/__init__.py": "",
      "scripts/train.py": PACKAGE["scripts/train.py"],
      "pyproject.toml": project(
        'dependencies = ["torch"]\n[project.optional-dependencies]\ncolours = ["webcolors"]\ntrain = ["toy[colours]"]',
      ),
    },
    command: "uv run scripts/train.py",
    log: [/imports it from its folder/, WITH_IMAGE],
  },
  "the dependencies of setup.py": {
    files: {
      ...PACKAGE,
      "setup.py":
        'from setuptools import setup\nsetup(name="toy", install_requires=["torch"], extras_require={"train": ["webcolors"], "x": ["torch==1"]})\n',
    },
    command: "accelerate launch scripts/train.py",
    log: [WITH_IMAGE],
  },
  "an edited library whose example names it in inline metadata, and a dependency that needs its release": {
    files: {
      "pyproject.toml": `[project]\nname = "six"\nversion = "0.1"\n[tool.setuptools]\npy-modules = ["six"]${SETUPTOOLS}`,
      "six.py": "EDIT = 1",
      "examples/train.py": `# /// script\r\n# dependencies = [\r\n#   "six", "python-dateutil==2.8.0", "webcolors",\r\n# ]\r\n# ///\r\nimport six\nprint("edit", six.EDIT)\n${TRAIN}`,
    },
    edit: "echo 'EDIT = 2' >six.py",
    command: "examples/train.py",
    log: [/^edit 2$/m, WITH_IMAGE],
  },
  "a local extension whose build imports torch and another requirement": {
    files: {
      "requirements.txt": "./ops\ntorch\nwebcolors\n",
      "ops/setup.py":
        'import setuptools, webcolors\nimport importlib.util as u\nu.find_spec("torch") or __import__("torch")\nsetuptools.setup(name="quickops", py_modules=["quickops"])',
      "ops/quickops.py": "EDIT = 1",
      "train.py": 'import quickops\nprint("edit", quickops.EDIT)',
    },
    edit: "echo 'EDIT = 2' >ops/quickops.py",
    command: "python train.py",
    log: [/^edit 2$/m],
  },
  "a freeze with packages that only its machine has": {
    files: {
      "train.py": TRAIN,
      "requirements.txt":
        "webcolors==1.13+local\nsix @ file:///croot/six\nconda==24.1.2\npyobjc-core==10.3.1\npywin32==306\n",
    },
    command: "python train.py",
    log: [WITH_IMAGE, /index lacks conda==24.1.2/, /Skipping pyobjc-core/, /Skipping pywin32/],
  },
  "uv.lock without torch": {
    files: { ...PACKAGE, "pyproject.toml": project(`dependencies = ["webcolors"]${SETUPTOOLS}`) },
    before: "uv lock",
    lacksUv: true,
    command: `uv run torchrun scripts/train.py && ${PIP_SEES}`,
    log: [WITH_IMAGE, SEEN],
  },
  "uv.lock with its own torch and Python": {
    files: {
      "train.py": ALONE,
      "pyproject.toml": project(
        'dependencies = ["webcolors", "torch==99"]\n[tool.uv]\nfind-links = ["wheels"]',
      ),
    },
    before: `${OTHER_TORCH} && uv lock && echo 3.11 >.python-version`,
    command: `uv run train.py && ${PIP_SEES}`,
    log: [/project has its own torch/, /^trained #008080 torch 99 python 3\.11$/m, /^vision None$/m, SEEN],
  },
  "Poetry's tables": {
    files: { ...PACKAGE, "pyproject.toml": POETRY },
    command: "poetry run python scripts/train.py",
    log: [WITH_IMAGE],
  },
  "environment.yml with the image's Python, from a Mac": {
    files: {
      "train.py": TRAIN,
      "environment.yml":
        "channels: [conda-forge]\ndependencies:\n  - appnope=0.1.4=pyhd8ed1ab_1\n  - vc14_runtime=14.40.33810=hcc2c482_22\n  - python=3.13=h4f43103_100\n  - pip:\n      - webcolors\n",
    },
    command: `torchrun train.py && ${PIP_SEES}`,
    log: [WITH_IMAGE, SEEN],
  },
  "environment.yml under conda run": {
    files: {
      "train.py": "import sys, webcolors\nprint('trained with', sys.version)",
      "environment.yml":
        "name: colours\nchannels: [conda-forge]\ndependencies: [python=3.11, pip: [webcolors]]\n",
    },
    command: "conda run --no-capture-output -n colours python train.py",
    log: [/^trained with 3\.11\./m],
  },
};

const filesIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => !/(^|\/)(\.venv|__pycache__)\b/.test(path))
    .sort();

export function testSetups(image: string): void {
  for (const [at, [name, one]] of Object.entries(CASES).entries())
    for (const id of sized([at % 2 === 0 ? 1000 : 0], [0, 1000]))
      it(`installs ${name}, as user ${id}, and leaves nothing in the project`, async () => {
        const { files, before: atHome, command, requested, lacksUv, log, edit = "" } = one;
        const folder = scratchFolder(files);
        if (atHome !== undefined) await runInImage(image, folder, id, `${atHome} && rm -rf src/*.egg-info`);
        const sent = filesIn(folder);
        const { file } = await inferTask({ files: projectFiles(folder), command: [command], requested });
        // The command runs in the environment that the second setup has taken from the cache.
        const script = `(\n${file.setup})\n${edit}\nrm "$installer/env/installed.json"\n${file.setup}${file.command}`;
        const without = lacksUv ? WITHOUT.toolsAndUv : WITHOUT.tools;
        const said = await runInImage(image, folder, id, withInstaller(script, "torch"), without);
        assert.match(said, /^Restored the installed packages/m);
        assert.equal(/^Rebuilding /m.test(said), edit !== "", said);
        for (const line of log) assert.match(said, line);
        assert.deepEqual(filesIn(folder), sent);
      });
}
