import { deepEqual, match } from "node:assert/strict";
import { join } from "node:path";
import { it } from "node:test";
import { inferTask } from "@dekuper/project";
import { parseTaskFile } from "@dekuper/protocol";
import { openFindings } from "../../src/model/findings.ts";
import { projectFiles } from "../../src/node/project-files.ts";
import { loadTask } from "../../src/node/task-file.ts";
import { taskOfTrial, trialsOf } from "../../src/task/trials.ts";
import { newHome, Project } from "../project-folder.ts";
import { aHome } from "./access/home.ts";

newHome();

/** Returns the findings of a list's first job. */
async function findingsOf(...commands: string[]): Promise<string[]> {
  const { home, settings, env } = aHome({ "clone/env.sh": "size=1" });
  const file = parseTaskFile("name: a\ntemplate: batch\nduration: 1m\ninputs: [.]\nenv: {LR: 1}");
  const job = taskOfTrial(file, 1, trialsOf({ commands })[0] ?? {});
  const task = await loadTask({ ...settings, env, path: join(home, "clone/task.yaml"), file: job });
  return openFindings(task.warnings ?? []).map(({ message }) => message);
}

it("a list stops if a line reads a variable that nothing has set before it", async () => {
  const [found = ""] = await findingsOf("python train.py --arch $arch", "arch=a", "python train.py $arch");
  match(found, /^The list reads \$arch, which neither it nor the pod sets/);
});

it("a list may read its own variables, the task's, the pod's and those of a sourced file", async () => {
  deepEqual(await findingsOf("a=1", ". ./env.sh", "python train.py $a $LR $HOME $CHECKPOINT_DIR $size"), []);
});

it("a list uploads the ignored files that it reads, also through a variable or after cd, and none that it writes", async () => {
  const project = new Project(["sub/a.csv", "data/b.csv", "logs/old.log"]);
  project.write({ ".gitignore": "*.csv\nlogs/" });
  project.git("init", "-q");
  const command = ["mkdir -p logs; d=data/b.csv; cat $d >logs/old.log", "cd sub; cat a.csv"];
  const { file } = await inferTask({ files: projectFiles(project.folder), command, isList: true });
  deepEqual(
    file.inputs?.map(({ from }) => from),
    [".", "data/b.csv", "sub/a.csv"],
  );
});
