import { deepEqual, equal, match } from "node:assert/strict";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { newHome, Project, pathsOf, withEnv } from "../../project-folder.ts";

process.umask(0o022);

const withoutGit = { PATH: scratchFolder() };

function repository(rules: Readonly<Record<string, string>>, files: readonly string[]): Project {
  const project = new Project(files);
  project.git("init", "--quiet");
  project.write(rules);
  return project;
}

/** What git keeps of the files below a folder. */
const keptByGit = (project: Project, at = "."): string[] =>
  project
    .git("-C", at, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    .split("\0")
    .slice(0, -1)
    .sort();

const cases: Readonly<
  Record<
    string,
    {
      rules: Record<string, string>;
      files: string[];
      at?: string;
      home?: Record<string, string>;
      ignoresCase?: boolean;
    }
  >
> = {
  "rules above the task file": {
    rules: { ".gitignore": "secrets.yaml\n/a/exp/out\nwandb/\n", "a/.gitignore": "exp/*.pt\n" },
    files: ["secrets.yaml", "out", "wandb/run", "m.pt", "sub/m.pt", "train.py"].map(
      (name) => `a/exp/${name}`,
    ),
    at: "a/exp",
  },
  "info/exclude and the global file, which a .gitignore overrides": {
    rules: { ".git/info/exclude": "one\nthree\n!four\n", ".gitignore": "!three\n" },
    files: ["one", "two", "three", "four"],
    home: { ".config/git/ignore": "two\nfour\n" },
  },
  "a global file that an included setting names": {
    rules: {},
    files: ["one", "two"],
    home: {
      ".gitconfig": "[include]\n\tpath = more\n",
      more: '[Core]\n\texcludesFile = "~/my rules" # mine\n',
      "my rules": "one\n",
      ".config/git/ignore": "two\n",
    },
  },
  "upper and lower case": {
    rules: { ".gitignore": "data/\nENV/\n" },
    files: ["src/Data/a", "rl/env/a", "data/a"],
  },
  "core.ignoreCase": { rules: { ".gitignore": "data/\n" }, files: ["Data/a", "b"], ignoresCase: true },
  "a folder that a deeper rule takes in again": {
    rules: { ".gitignore": "data/\n*.tmp\nd?\n", "src/.gitignore": "!data/\n!d\\*\n" },
    files: ["data/a", "src/data/a", "src/data/b.tmp", "src/d*/a", "src/d1/a"],
  },
  "a rule that cannot take in a file of an ignored folder": {
    rules: { ".gitignore": "out/\n!out/keep\nlogs/*\n!logs/keep\n", "out/.gitignore": "!keep\n" },
    files: ["out/keep", "logs/keep", "logs/other"],
  },
  "a list of what to keep": {
    rules: { ".gitignore": "*\n!*.py\n!/src/\n" },
    files: ["a.py", "b", "src/a.py", "src/b", "lib/a.py"],
  },
  "odd names and line ends": {
    rules: { ".gitignore": "\ufeff:x\r\n\\#a\r\nü*\r\n[0-9] b\r\n" },
    files: [":x", ":y", "#a", "üb", "1 b", "a b", "-z", "[a]"],
  },
};

for (const [title, { rules, files, at = ".", home, ignoresCase }] of Object.entries(cases))
  it(`\`.\` sends what \`git ls-files\` lists, with git and without it: ${title}`, async (t) => {
    newHome(home);
    t.after(() => newHome()); // its rules must not reach the next test
    const project = repository(rules, files);
    project.git("config", "core.ignoreCase", `${ignoresCase === true}`);
    const expected = keptByGit(project, at);
    deepEqual(pathsOf(await project.read(["."], { at })), expected);
    deepEqual(pathsOf(await withEnv(withoutGit, () => project.read(["."], { at }))), expected);
  });

describe("in a repository", () => {
  after(() => newHome()); // other files' tests run in this process too

  it("committed files travel although they match a rule, and folders stay although they are empty", async () => {
    newHome();
    const files = ["config.json", "other.json", "data/kept", "data/other", "logs/a.json"];
    const project = repository({ ".gitignore": "*.json\ndata/\nbuild/\n" }, files);
    for (const name of ["empty", "build"]) mkdirSync(join(project.folder, name));
    project.git("add", "--force", "config.json", "data/kept");
    const found = await project.read(["."]);
    deepEqual(pathsOf(found), keptByGit(project));
    deepEqual(found.folders?.map(({ path }) => path).sort(), ["empty", "logs"]);
    deepEqual(found.leftOut, [".git", "build", "data/other", "logs/a.json", "other.json"]);
  });

  it("submodules, nested repositories and worktrees follow their own rules", async () => {
    newHome();
    const library = repository({ ".gitignore": "inner\n" }, ["outer"]);
    library.git("add", ".");
    library.git("commit", "--quiet", "--message=one");
    const project = repository({ ".gitignore": "outer\n/hidden\n" }, ["outer", "inner"]);
    project.git("submodule", "--quiet", "add", library.folder, "module");
    for (const name of ["nested", "hidden"]) project.git("clone", "--quiet", library.folder, name);
    library.git("worktree", "add", "--quiet", join(project.folder, "tree"));
    library.write({ ".git/info/exclude": "local\n" });
    project.write({ ".git/modules/module/info/exclude": "local\n" });
    const parts = ["module", "nested", "tree"];
    project.write(parts.flatMap((name) => [`${name}/inner`, `${name}/local`, `${name}/new`]));
    const inner = parts.flatMap((name) => keptByGit(project, name).map((path) => `${name}/${path}`));
    const expected = [".gitignore", ".gitmodules", "inner", ...inner];
    deepEqual(pathsOf(await project.read(["."])), expected);
    deepEqual(pathsOf(await withEnv(withoutGit, () => project.read(["."]))), expected);
    deepEqual(pathsOf(await project.read(["."], { at: "tree" })), keptByGit(project, "tree"));
  });

  it("a linked folder follows the rules of the place where it lies", async () => {
    newHome();
    const project = repository({ ".gitignore": "secrets.yaml\n" }, [
      "lib/a.py",
      "lib/secrets.yaml",
      "exp/task.yaml",
    ]);
    project.link("exp/lib", "../lib");
    project.link("shortcut", "exp");
    for (const at of ["exp", "shortcut"]) deepEqual(pathsOf(await project.read(["."], { at })), ["lib/a.py"]);
  });

  it("a project that git ignores as a whole travels by the other rules", async () => {
    newHome();
    const project = repository({ ".gitignore": "runs/*\nsecrets.yaml\n" }, [
      "runs/a/train.py",
      "runs/a/secrets.yaml",
    ]);
    const found = await project.read(["."], { at: "runs/a" });
    deepEqual([pathsOf(found), found.warnings], [["train.py"], []]);
  });

  it(".dekuperignore takes in a folder that git ignores, and leaves out a committed file", async () => {
    newHome();
    const rules = { ".gitignore": ".*\ndata/\n*.tmp\n", ".dekuperignore": "!data/\nnotes\n" };
    const project = repository(rules, ["data/a", "data/b", "data/c.tmp", "notes"]);
    project.git("add", "--force", "notes", "data/b");
    deepEqual(pathsOf(await project.read(["."])), ["data/a", "data/b"]);
  });

  it("git runs no program that the settings name, and no variable of a hook misleads it", async () => {
    newHome();
    const project = repository({ ".git/info/exclude": "secret\n" }, ["secret", "a"]);
    project.git("add", "a");
    const trace = join(scratchFolder(), "ran");
    project.git("config", "core.fsmonitor", `touch ${trace} #`);
    const other = join(repository({}, []).folder, ".git");
    deepEqual(pathsOf(await withEnv({ GIT_DIR: other }, () => project.read(["."]))), ["a"]);
    equal(existsSync(trace), false);
    keptByGit(project);
    equal(existsSync(trace), true, "git by itself runs it");
  });

  it("no more travels if git refuses it or fails, and the plan says so", async () => {
    newHome({ ".config/git/ignore": "two\n" });
    const project = repository({ ".git/info/exclude": "one\n" }, ["exp/one", "exp/two", "exp/three"]);
    const read = () => project.read(["."], { at: "exp" });
    const refused = await withEnv({ GIT_TEST_ASSUME_DIFFERENT_OWNER: "1" }, read);
    deepEqual(pathsOf(refused), ["three"]);
    match(refused.warnings?.[0]?.message ?? "", /dubious ownership|unsafe repository/);
    writeFileSync(join(project.folder, ".git/index"), "damaged");
    const failed = await read();
    deepEqual([pathsOf(failed), failed.warnings?.map(({ kind }) => kind)], [["three"], ["git-failed"]]);
  });
});

describe("a folder or a pattern that the task names", () => {
  const rules = { ".gitignore": "local.yaml\n*.bin\nsets/\n/kept/*\n!.gitkeep\n*.png\n" };
  const committed = ["conf/train.yaml", "kept/.gitkeep", "text/prepare.py", "dvc/README.md", "dvc/a.bin.dvc"];
  const others = ["conf/local.yaml", "sets/a.bin", "sets/b.json", "kept/a.csv", "text/a.bin", "dvc/a.bin"];
  const aProject = (): Project => {
    newHome();
    const project = repository(rules, [...committed, ...others, "photos/a.png", "photos/b.jpg"]);
    project.git("add", ...committed);
    return project;
  };

  for (const env of [{}, withoutGit])
    it(`loses what git ignores, unless that is all of its content: ${env === withoutGit ? "without" : "with"} git`, async () => {
      const project = aProject();
      for (const [input, expected] of Object.entries({
        conf: "conf/train.yaml",
        "conf/*": "conf/train.yaml",
        "conf/local.yaml": "conf/local.yaml",
        sets: "sets/a.bin sets/b.json",
        "sets/*": "sets/a.bin sets/b.json",
        kept: "kept/.gitkeep kept/a.csv",
        dvc: "dvc/README.md dvc/a.bin dvc/a.bin.dvc",
        "{text,conf}/{a.bin,local.yaml}": "conf/local.yaml text/a.bin",
      })) {
        const found = await withEnv(env, () => project.read([input]));
        deepEqual([pathsOf(found).join(" "), found.warnings], [expected, []], input);
      }
    });

  it("keeps its ignored files if the project around it is uploaded too, since only they need the name", async () => {
    const paths = pathsOf(await aProject().read([".", "text"]));
    deepEqual([paths.includes("text/a.bin"), paths.includes("conf/local.yaml")], [true, false]);
  });

  it("stops the launch if git tracks none of it and ignores a part, until .dekuperignore decides", async () => {
    const project = aProject();
    const found = await project.read(["photos"]);
    deepEqual(
      [found.leftOut, found.warnings?.map(({ kind }) => kind)],
      [["photos/a.png"], ["input-withheld"]],
    );
    project.write({ ".dekuperignore": "!*.png\n" });
    const whole = await project.read(["photos"]);
    deepEqual([pathsOf(whole), whole.warnings], [["photos/a.png", "photos/b.jpg"], []]);
  });
});
