import { deepEqual, equal, match, notEqual } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import type { VolumeName } from "../../src/model/volume-keys.ts";
import { originOf } from "../../src/node/origin.ts";
import { chooseProject, projectNameOf } from "../../src/node/project-name.ts";
import type { RunRecord } from "../../src/run/record.ts";
import { newHome } from "../project-folder.ts";

const git = (folder: string, ...args: string[]): void =>
  void execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@b", ...args], {
    cwd: folder,
    stdio: "pipe",
  });
const commit = (folder: string): void => git(folder, "commit", "--allow-empty", "-m", "one more");

/** Makes a folder called `model`, with `jobs` and `scripts`. */
function folder(): string {
  const root = join(scratchFolder(), "model");
  for (const name of ["jobs", "scripts"]) mkdirSync(join(root, name), { recursive: true });
  return root;
}

function repository(remote?: string): string {
  const root = folder();
  git(root, "init");
  if (remote !== undefined) git(root, "remote", "add", "origin", remote);
  return root;
}

function moved(root: string): string {
  const to = join(scratchFolder(), "other-name");
  renameSync(root, to);
  return to;
}

/** A user's machine. Several can share the volumes at the providers. */
class Machine {
  readonly volumes: VolumeName[];
  warnings: readonly string[] = [];
  reads = 0;
  readonly #records: Pick<RunRecord, "origin" | "run">[] = [];
  readonly #path = join(scratchFolder(), "names.json");

  constructor(volumes: VolumeName[] = []) {
    this.volumes = volumes;
  }

  /** Runs a task of a folder, and returns its project. */
  async run(at: string, ...volumes: string[]): Promise<string> {
    const records = async () => {
      this.reads++;
      return this.#records;
    };
    const { name, warnings } = await chooseProject({
      ...{ folder: at, volumes, known: { path: this.#path, records } },
      existing: async (wanted) =>
        wanted.filter((one) =>
          this.volumes.some(({ project, name }) => project === one.project && name === one.name),
        ),
    });
    this.warnings = warnings.map(({ kind }) => kind);
    this.ran(at, name, ...volumes);
    return name;
  }

  ran(at: string, project: string, ...volumes: string[]): void {
    const lease = { volumes: { project, isCached: true, named: volumes.map((name) => ({ name })) } };
    this.#records.unshift({ origin: originOf(join(at, "task.yaml")), run: { leases: [lease] } as never });
    this.volumes.push(...volumes.map((name) => ({ project, kind: "named" as const, name })));
  }
}

before(() => void newHome());

describe("a task's default project", () => {
  it("is the same in all folders of a repository, and differs between two of the same name", async () => {
    const machine = new Machine();
    const [one, other, plain] = [repository(), repository(), folder()];
    const name = await machine.run(join(one, "jobs"), "data");
    match(name, /^model-[0-9a-f]{8}$/);
    equal(await machine.run(join(one, "scripts"), "data"), name);
    equal(projectNameOf(join(one, "task.yaml")), name);
    const others = [await machine.run(join(other, "jobs"), "data"), await machine.run(plain, "data")];
    equal(new Set([name, ...others, await machine.run(folder(), "data")]).size, 4);
    deepEqual(machine.warnings, []);
  });

  it("is that of every clone, however its address is written, and not that of a fork", () => {
    const nameAt = (remote: string): string => projectNameOf(join(repository(remote), "jobs", "task.yaml"));
    const name = nameAt("git@example.org:Lab/net.git");
    match(name, /^net-/);
    for (const remote of [
      "https://ci:token@example.org/lab/net",
      "ssh://git@ssh.example.org:443/lab/net.git/",
    ])
      equal(nameAt(remote), name, remote);
    notEqual(nameAt("https://example.org/me/net.git"), name);
  });

  it("is that of a worktree, and of a shallow clone of the folder", () => {
    for (const root of [repository(), repository("https://example.org/lab/net")]) {
      commit(root);
      commit(root);
      const beside = scratchFolder();
      git(beside, "clone", "--depth", "1", `file://${root}`, "clone");
      git(root, "worktree", "add", join(beside, "tree"));
      for (const name of ["clone", "tree"])
        equal(projectNameOf(join(beside, name, "task.yaml")), projectNameOf(join(root, "task.yaml")), name);
    }
  });

  it("keeps its volumes through `git init`, the first commit, a move and a new remote", async () => {
    const machine = new Machine();
    let root = folder();
    const name = await machine.run(root, "data");
    git(root, "init");
    equal(await machine.run(root, "data"), name);
    commit(root);
    root = moved(root);
    equal(await machine.run(root), name);
    equal(await machine.run(join(root, "jobs"), "data"), name);
    deepEqual(machine.warnings, []);
    git(root, "remote", "add", "origin", "https://example.org/lab/net");
    equal(await machine.run(root, "data"), name);
    deepEqual(machine.warnings, ["project-note"]);
  });

  it("follows a new remote with its first volume, so that clones find that", async () => {
    const [machine, root] = [new Machine(), repository()];
    await machine.run(root);
    git(root, "remote", "add", "origin", "https://example.org/lab/net");
    equal(
      await machine.run(root, "data"),
      await new Machine().run(repository("git@example.org:lab/net"), "data"),
    );
  });

  it("is not taken over by a new repository at the old path", async () => {
    const [machine, root] = [new Machine(), repository()];
    const name = await machine.run(root, "data");
    const away = moved(root);
    mkdirSync(root);
    git(root, "init");
    notEqual(await machine.run(root, "data"), name);
    equal(await machine.run(away, "data"), name);
  });

  it("says where the volume of a deleted folder of its name is", async () => {
    const [machine, root, copy] = [new Machine(), folder(), folder()];
    const name = await machine.run(root, "data");
    rmSync(root, { recursive: true });
    notEqual(await machine.run(copy, "data"), name);
    deepEqual(machine.warnings, ["volume-missed"]);
  });

  it("reads the records of runs only once for tasks without volumes", async () => {
    const [machine, root] = [new Machine(), repository()];
    for (const at of [root, root, join(root, "jobs")]) await machine.run(at);
    equal(machine.reads, 1);
  });
});

describe("a project that release 0.2.0 has named after a folder", () => {
  it("stays with the repository that made its volume, whichever runs first", async () => {
    const [machine, maker, other] = [new Machine(), repository(), repository()];
    machine.ran(join(maker, "jobs"), "jobs", "data");
    machine.ran(join(maker, "scripts"), "scripts", "models");
    notEqual(await machine.run(join(other, "jobs"), "data"), "jobs");
    deepEqual(machine.warnings, ["project-note"]);
    equal(await machine.run(join(maker, "jobs"), "data"), "jobs");
    equal(await machine.run(join(maker, "scripts"), "models"), "scripts");
    equal(await machine.run(maker, "data"), "jobs");
    deepEqual(machine.warnings, []);
  });

  it("keeps its caches for one repository", async () => {
    const [machine, one, other] = [new Machine(), repository(), repository()];
    for (const root of [one, other]) machine.ran(join(root, "jobs"), "jobs");
    equal(await machine.run(join(one, "scripts")), "jobs");
    notEqual(await machine.run(join(other, "jobs")), "jobs");
  });

  it("is found with a warning if two repositories have used its volume, or if nothing tells which", async () => {
    const [machine, one, other] = [new Machine(), repository(), repository()];
    for (const root of [one, other]) machine.ran(join(root, "jobs"), "jobs", "data");
    equal(await machine.run(join(one, "jobs"), "data"), "jobs");
    deepEqual(machine.warnings, ["project-shared"]);
    const elsewhere = new Machine(machine.volumes);
    equal(await elsewhere.run(join(one, "jobs"), "data"), "jobs");
    deepEqual(elsewhere.warnings, ["project-shared"]);
  });
});
