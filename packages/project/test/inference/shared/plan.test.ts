import assert from "node:assert/strict";
import { existsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { parseTaskFile, rerunProblem, sharedFolderOf, type TaskFile } from "@dekuper/protocol";
import { inferTask } from "../../../../client/src/index.ts";
import { newSpendingKey } from "../../../../client/src/model/keys.ts";
import { projectFiles } from "../../../../client/src/node/project-files.ts";
import { loadTask } from "../../../../client/src/node/task-file.ts";
import { isSameSpec } from "../../../../client/src/task/same-work.ts";
import type { PreparedTask } from "../../../../client/src/task/task.ts";
import { aNetwork } from "../../../../client/test/builders.ts";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import type { LabFolders } from "../../../src/inference/shared/lab-folders.ts";
import { mentionsWithin } from "../../../src/inference/shared/mentions.ts";

type Texts = Readonly<Record<string, string>>;

/** Each workstation has its folder, and then the paths in it. One that is `off` does not answer. */
function labOf(workstations: Readonly<Record<string, readonly string[]>>): LabFolders {
  const all = Object.entries(workstations);
  return {
    folders: [...new Set(all.flatMap(([, paths]) => paths.slice(0, 1)))].sort(),
    find: async (asked) =>
      all.map(([name, paths]) => ({
        name,
        folders: paths.slice(0, 1),
        found: new Map(
          (name === "off" ? [] : asked).map((path) => [
            path,
            { readable: sharedFolderOf(path, paths.toReversed()) },
          ]),
        ),
      })),
  };
}

const LAB = {
  gpu1: ["/mnt/data", "/mnt/data/coco"],
  gpu2: ["/mnt/data", "/mnt/data/imagenet"],
  gpu3: ["/srv/models"],
};
const IMAGE = `localhost/image@sha256:${"0".repeat(64)}`;
const network = { ...aNetwork(), images: { busybox: IMAGE, torch: IMAGE } };
const settings = { network, token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };

const fileOf = (fields: object): TaskFile =>
  parseTaskFile(JSON.stringify({ name: "job", template: "batch", duration: "1m", inputs: ["."], ...fields }));

const loadIn = (
  folder: string,
  file: TaskFile,
  lab: LabFolders | undefined,
  env: Texts = {},
): Promise<PreparedTask> => loadTask({ ...settings, path: join(folder, "task.yaml"), file, lab, env });

const load = (fields: object, files: Texts = {}, lab = labOf(LAB)): Promise<PreparedTask> =>
  loadIn(scratchFolder({ "note.txt": "", ...files }), fileOf(fields), lab);

const said = ({ warnings = [] }: PreparedTask): string => warnings.map(({ message }) => message).join("\n");

describe("the paths in a task's text", () => {
  for (const [text, expected] of Object.entries({
    "--data=/mnt/data/coco/ --x": ["/mnt/data/coco"],
    "data.roots=[/mnt/data/a,/mnt/data/b]": ["/mnt/data/a", "/mnt/data/b"],
    "${DATA:-/mnt/data/coco}": ["/mnt/data/coco"],
    'f"/mnt/data/coco/shard-{i}.tar"': ["/mnt/data/coco"],
    "/mnt/data/coco/*.jpg /mnt/data/$NAME": ["/mnt/data/coco", "/mnt/data"],
    "'/mnt/data/My Set/x'": ["/mnt/data"],
    "file:///mnt/data/coco": ["/mnt/data/coco"],
    "/mnt/database $ROOT/mnt/data https://host/mnt/data s3://mnt/data /mnt/data/../other": [],
  }))
    it(`are found in ${text}`, () => {
      const found = mentionsWithin(["/mnt/data"], [{ path: "a", text }]);
      assert.deepEqual(
        found.map(({ path }) => path),
        expected,
      );
    });
});

describe("a task in a lab", () => {
  it("gets all folders, and needs only the paths that its command, variables and settings name", async () => {
    const plain = await load({ command: "ls" });
    assert.deepEqual(
      [plain.spec.sharedFolders, plain.spec.sharedPaths],
      [["/mnt/data", "/srv/models"], undefined],
    );
    for (const task of [
      await load({ command: "ls /mnt/data/coco" }),
      await load({ command: "ls", env: { DATA: "/mnt/data/coco" } }),
      await load({ command: "cat conf.yaml" }, { "conf.yaml": "root: /mnt/data/coco\n# old: /srv/models\n" }),
      await load({ command: "python3 a.py" }, { "a.py": 'open("/mnt/data/coco")' }),
    ]) {
      assert.deepEqual([task.spec.sharedPaths, said(task)], [["/mnt/data/coco"], ""]);
      assert.ok(rerunProblem({ ...task.spec, sharedPaths: undefined }, task.spec));
    }
  });

  it("follows its command if no workstation has all paths", async () => {
    const task = await load(
      { command: "python3 a.py /mnt/data/imagenet" },
      { "a.py": 'default = "/mnt/data/coco"' },
    );
    assert.deepEqual(task.spec.sharedPaths, ["/mnt/data", "/mnt/data/imagenet"]);
    assert.match(said(task), /^a.py names \/mnt\/data\/coco, which only gpu1 has/);
  });

  it("is warned of a path that exists nowhere, and of a write", async () => {
    const task = await load({ command: "train /mnt/data/cooc --val /nowhere/val --out-dir /mnt/data/run1" });
    assert.deepEqual(task.spec.sharedPaths, ["/mnt/data"]);
    assert.match(
      said(task),
      /cooc, which no workstation has.*write to \/mnt\/data\/run1.*\/nowhere\/val, which no workstation shares/s,
    );
  });

  it("is not warned of paths that it makes, or that an image of its own may have", async () => {
    const command = "mkdir /work && sed /a/d /work/x /tmp/y /notes/z";
    assert.equal(said(await load({ command, volumes: { notes: "/notes" } })), "");
    assert.equal(said(await load({ command: "ls /app", image: `ghcr.io/a/b@sha256:${"0".repeat(64)}` })), "");
  });

  it("waits for a workstation that is off only for a path of its command", async () => {
    const lab = labOf({ gpu1: LAB.gpu1, off: ["/mnt/data"] });
    const typed = await load({ command: "ls /mnt/data/new" }, {}, lab);
    assert.deepEqual(typed.spec.sharedPaths, ["/mnt/data/new"]);
    assert.match(said(typed), /only off may have/);
    const unused = await load({ command: "python3 a.py" }, { "a.py": 'default = "/mnt/data/new"' }, lab);
    assert.deepEqual(unused.spec.sharedPaths, ["/mnt/data"]);
  });

  it("keeps its volume where a folder would be", async () => {
    const { spec } = await load({ command: "ls /mnt/data", volumes: { own: "/mnt/data" } });
    assert.deepEqual([spec.sharedFolders, spec.sharedPaths], [["/srv/models"], undefined]);
  });

  it("is the same work after the lab has shared another folder", async () => {
    const folder = scratchFolder({ "note.txt": "" });
    const under = (lab?: LabFolders) => loadIn(folder, fileOf({ command: "ls /mnt/data/coco" }), lab);
    assert.ok(isSameSpec(await under(labOf(LAB)), await under()));
  });
});

describe("a shared path that the member's machine has too", () => {
  // A pod has its own /tmp, so no test can make such a folder there. Debian has this one.
  const HERE = "/var/lib/dpkg";
  const lab = labOf({ gpu1: [HERE, `${HERE}/status`] });
  const skip = !existsSync(`${HERE}/status`);
  const infer = async (folder: string, command: string[], env: Texts = {}) =>
    loadIn(folder, (await inferTask({ files: projectFiles(folder), command })).file, lab, env);

  it("is neither uploaded nor called outside the project", { skip }, async () => {
    const folder = scratchFolder({ "a.py": `import os\nopen("${HERE}/status")\nos.environ["DATA"]` });
    const task = await infer(folder, ["a.py", "--data", `${HERE}/status`], { DATA: HERE });
    assert.deepEqual([task.inputFacts?.files, task.spec.sharedPaths], [1, [`${HERE}/status`]]);
    assert.doesNotMatch(said(task), /outside|--input|exists here/);
    assert.match(said(task), /add `--env DATA`/);
  });

  it("is not uploaded through a symlink, even one that git ignores", { skip }, async () => {
    const folder = scratchFolder({ "a.py": "", ".gitignore": "data\n" });
    symlinkSync(HERE, join(folder, "data"));
    const task = await infer(folder, ["a.py", "data/status"]);
    assert.deepEqual([task.inputFacts?.files, task.spec.sharedPaths], [2, [HERE]]);
    assert.match(task.spec.setup ?? "", new RegExp(`^link_shared /input/data 0 ${HERE} `, "m"));
  });
});
