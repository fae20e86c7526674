/** Gives each line of requirement-vectors.json to the plan, and then to the installer in a copy of what the plan uploads. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { unless } from "../../../../../test/lib/needs.ts";
import { projectFiles } from "../../../../client/src/node/project-files.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { installerArgumentsIn } from "../../../src/command/installer.ts";
import { planInstallation } from "../../../src/inference/packages/installation.ts";
import { uploadedPathOf } from "../../../src/inference/packages/local-paths.ts";
import { RequirementReader } from "../../../src/inference/packages/requirement-files.ts";
import { SETUP } from "../../package-projects.ts";

/** A line either reads an uploaded path, fetches a name from the index, or is skipped. `PROJECT/` is the project's absolute path. */
const VECTORS: { line: string; reads?: string; fetches?: string; isSkipped?: true }[] = JSON.parse(
  readFileSync(new URL("requirement-vectors.json", import.meta.url), "utf8"),
);

const READ_IN_POD = `import json, os, pathlib, sys
from local_paths import moved_paths, path_in
from requirements import Requirements, requirement_name, requirement_path
def read(line, moved):
    moved_paths.clear()
    moved_paths.update(pair.split("=") for pair in moved)
    found = Requirements()
    found.add_line(line, pathlib.Path())
    if found.skipped: return {"isSkipped": True}
    path = path_in(found.options[0][3:]) if found.options else requirement_path(found.lines[0])
    return {"reads": os.path.relpath(path)} if path else {"fetches": requirement_name(found.lines[0])}
print(json.dumps([read(*one) for one in json.load(sys.stdin)]))`;

it("the plan and the installer read each requirement alike", { skip: unless("python") }, async () => {
  const home = scratchFolder({
    "study/wheels/a-1-py3-none-any.whl": "",
    "study/vendor/lib/setup.py": SETUP,
    "study/vendor/my lib/setup.py": SETUP,
    "study/more.txt": "six",
    "labkit/setup.py": SETUP,
    "requirements-lab.txt": "six",
    "notes/diary.txt": "private",
  });
  const [root, pod] = [join(home, "study"), join(scratchFolder(), "input")];
  const files = { ...projectFiles(root), installedPackages: async () => [] };
  const calls = [];
  for (const { line: written, ...expected } of VECTORS) {
    const line = written.replace("PROJECT/", `${root}/`);
    writeFileSync(join(root, "requirements.txt"), `${line}\nother`);
    const reader = new RequirementReader(files, "");
    await reader.addFile("requirements.txt");
    const {
      setup = "",
      paths = [],
      warnings,
    } = await planInstallation({ files, folders: [""], command: "", extra: [], gpus: 0 });
    const planned = {
      reads: paths.map(uploadedPathOf).find((path) => !path.endsWith(".txt")),
      fetches: reader.list.requirements.at(-2)?.name,
      isSkipped:
        warnings.some(({ message }) => /are skipped|will not be installed/.test(message)) || undefined,
    };
    assert.deepEqual(JSON.parse(JSON.stringify({ line, ...planned })), { line, ...expected });
    for (const path of paths) cpSync(join(root, path), join(pod, uploadedPathOf(path)), { recursive: true });
    calls.push([line, installerArgumentsIn(setup)?.filter((_, at, words) => words[at - 1] === "--moved")]);
  }
  const env = { ...process.env, PYTHONPATH: join(import.meta.dirname, "../../../../python/installer") };
  const input = JSON.stringify(calls);
  const read = JSON.parse(
    execFileSync("python3", ["-Bc", READ_IN_POD], { cwd: pod, env, input, encoding: "utf8" }),
  );
  assert.deepEqual(
    VECTORS.map(({ line }, at) => ({ line, ...read[at] })),
    VECTORS,
  );
});
