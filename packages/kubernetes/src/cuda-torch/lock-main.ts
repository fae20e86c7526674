/** Resolves each build's wheels, and rewrites its requirements file: `node lock-main.ts`. */
import { join } from "node:path";
import { defaultCacheDir } from "../layout.ts";
import { runCommand } from "../machine/command.ts";
import { ensureTool } from "../tools/install.ts";
import { BUILDS, lockFileOf } from "./builds.ts";
import PYTHON from "./python.conda.json" with { type: "json" };

/** What both torch images have already. */
const IN_IMAGES =
  "filelock fsspec jinja2 markupsafe mpmath networkx numpy pillow setuptools sympy typing-extensions";

const programs = join(await ensureTool(PYTHON, { cacheDir: defaultCacheDir() }), "bin");
for (const build of BUILDS) {
  const args = [
    ...[
      "pip",
      "compile",
      "-",
      "--no-cache",
      "--generate-hashes",
      "--no-annotate",
      "--output-file",
      lockFileOf(build),
    ],
    ...[
      "--python",
      join(programs, "python3"),
      "--python-version=3.12",
      "--python-platform=x86_64-manylinux_2_28",
    ],
    "--custom-compile-command=node lock-main.ts",
    ...IN_IMAGES.split(" ").map((name) => `--no-emit-package=${name}`),
  ];
  await runCommand(join(programs, "uv"), args, {
    input: `torch==${build.torch}\ntorchvision==${build.torchvision}\n`,
  });
}
