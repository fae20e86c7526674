/** The stages in which set-up installs the npm packages. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chownSync, existsSync, globSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { posix } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { MARKET_WORKSPACES } from "../../packages/machine/npm.mjs";
import { writeFiles } from "../../packages/protocol/test/scratch.ts";
import { unless } from "../lib/needs.ts";
import { root } from "../lib/run-suite.ts";
import { done, endsWith, Project } from "./project.ts";

const PACKAGES = ["for-market", "for-app", "for-tests"];
const ADD_APP = { file: "scripts/add-app-packages.mjs" };

/** A project for the real npm, with one package for each stage. They are archives, so it needs no network. */
function stagedProject(t: TestContext): Project {
  const project = new Project(t, { standIns: [] });
  const manifest = (name: string, more = {}) => JSON.stringify({ name, version: "1.0.0", ...more });
  for (const name of PACKAGES) {
    const files = { "package.json": manifest(name, { bin: "bin.js" }), "index.js": name, "bin.js": "" };
    writeFiles(project.path("package"), files);
    execFileSync("tar", ["-czf", `${name}.tgz`, "package"], { cwd: project.dir });
  }
  const needing = (name: string) => ({ devDependencies: { [name]: `file:${project.path(`${name}.tgz`)}` } });
  const workspaces = [...MARKET_WORKSPACES, "frontend"];
  for (const folder of workspaces) {
    const needs = needing(folder === "frontend" ? "for-app" : "for-market");
    writeFiles(project.path(folder), { "package.json": manifest(posix.basename(folder), needs) });
  }
  writeFileSync(project.path("package.json"), manifest("tiny", { workspaces, ...needing("for-tests") }));
  rmSync(project.path("package-lock.json"));
  const env = { PATH: process.env.PATH, HOME: project.dir };
  execFileSync("npm", ["install", "--package-lock-only", "--offline"], { cwd: project.dir, env });
  return project;
}

const fileOf = (project: Project, name: string): string => project.path("node_modules", name, "index.js");
const installedIn = (project: Project): string[] =>
  PACKAGES.filter((name) => existsSync(fileOf(project, name)));

/** Changes whenever the file is replaced or written. */
function identityOf(file: string): bigint[] {
  const { ino, ctimeNs } = statSync(file, { bigint: true });
  return [ino, ctimeNs];
}

describe("the stages of the npm packages", { concurrency: true, timeout: 300_000 }, () => {
  it("add the app's and then all packages to the market's, which stay untouched, as does the lock file", async (t) => {
    const project = stagedProject(t);
    await endsWith(project.start(["--market-only"]), done);
    assert.deepEqual(installedIn(project), ["for-market"]);
    const identities = () =>
      [fileOf(project, "for-market"), project.path("package-lock.json")].map(identityOf);
    const before = identities();
    rmSync(project.path("node_modules/.bin/for-market")); // as npm 10 does with anvil's
    await endsWith(project.start([], ADD_APP), done);
    assert.deepEqual(installedIn(project), ["for-market", "for-app"]);
    await endsWith(project.start(), done);
    assert.deepEqual(installedIn(project), PACKAGES);
    assert.deepEqual(identities(), before);

    project.replace("npm");
    for (const again of [project.start(["--market-only"]), project.start([], ADD_APP), project.start()])
      await endsWith(again, done);
    assert.deepEqual(project.asked("npm"), []);
  });

  it("survive a power cut: the market still starts at once, and the next stage replaces a half-written package", async (t) => {
    const project = stagedProject(t);
    await endsWith(project.start(["--market-only"]), done);
    const before = identityOf(fileOf(project, "for-market"));
    project.replace("npm");
    const cut = await project.startUntil("npm", [], ADD_APP);
    writeFiles(project.path("node_modules/for-app"), {
      "package.json": '{"name":"for-app","version":"1.0.0"}',
    });
    await project.killAll(cut);
    await endsWith(project.start(["--market-only"]), done);
    assert.equal(project.asked("npm").length, 1);
    rmSync(project.path("bin", "npm"));
    await endsWith(project.start(), done);
    assert.deepEqual(installedIn(project), PACKAGES);
    assert.deepEqual(identityOf(fileOf(project, "for-market")), before);
  });

  it("never replace the packages of a running market after the lock file has changed", async (t) => {
    const project = new Project(t);
    await endsWith(project.start(["--market-only"]), done);
    project.writeLock("second");
    const adding = project.start([], ADD_APP);
    await endsWith(adding, { code: 1, signal: null });
    assert.match(adding.stderr(), /package-lock\.json has changed.*\nhint: Stop what runs/);
    assert.equal(project.asked("npm").length, 1);
  });

  it("add nothing to packages that the user has installed", async (t) => {
    const project = new Project(t);
    await endsWith(project.start([], ADD_APP), done);
    assert.deepEqual(project.asked("npm"), []);
  });

  it("belong to the clone's owner after sudo, who can then add the next one", {
    skip: unless("root"),
  }, async (t) => {
    const project = stagedProject(t);
    chownSync(project.dir, 1234, 1234);
    await endsWith(project.start(["--market-only"], { preload: 'process.env.SUDO_UID = "1234"' }), done);
    for (const path of ["", ".dekuper-setup", "for-market"])
      assert.equal(statSync(project.path("node_modules", path)).uid, 1234);
  });
});

interface Locked {
  readonly link?: boolean;
  readonly resolved?: string;
  readonly dependencies?: object;
  readonly devDependencies?: object;
  readonly optionalDependencies?: object;
  readonly peerDependencies?: object;
  readonly peerDependenciesMeta?: object;
}

describe("this repository's stages", () => {
  const read = (path: string): string => readFileSync(posix.join(root, path), "utf8");
  const locked: Record<string, Locked> = JSON.parse(read("package-lock.json")).packages;

  /** Finds a package's folder as Node does. */
  function resolve(from: string, name: string): string | undefined {
    const path = posix.join(from, "node_modules", name);
    if (locked[path]) return locked[path].link ? locked[path].resolved : path;
    return from === "." ? undefined : resolve(posix.dirname(from), name);
  }

  function installedFor(workspaces: readonly string[]): Set<string> {
    const folders = new Set(workspaces);
    for (const folder of folders) {
      const { dependencies, optionalDependencies, devDependencies, ...peers } = locked[folder] ?? {};
      const names = Object.keys({
        ...dependencies,
        ...optionalDependencies,
        ...(workspaces.includes(folder) && devDependencies),
      });
      const needed = Object.keys(peers.peerDependencies ?? {}).filter(
        (name) => !(name in (peers.peerDependenciesMeta ?? {})),
      );
      for (const name of [...names, ...needed]) folders.add(resolve(folder, name) ?? folder);
    }
    return folders;
  }

  /** Returns the imports of these files that would fail with only those workspaces' packages. */
  function unmetImports(pattern: string, workspaces: readonly string[]): string[] {
    const installed = installedFor(workspaces);
    const files = globSync(pattern, { cwd: root });
    assert.ok(files.length > 100, pattern);
    const imports =
      /(?:^(?:import|export) (?!type )[^;"]*?from |^import |\bimport\()"((?:@[\w.-]+\/)?\w[\w.:-]*)/gm;
    return files.flatMap((file) =>
      [...read(file).matchAll(imports)]
        .map(([, name = ""]) => name)
        .filter((name) => !name.startsWith("node:") && !isBuiltin(name))
        .filter((name) => !installed.has(resolve(posix.dirname(file), name) ?? ""))
        .map((name) => `${file}: ${name}`),
    );
  }

  it("give the market all that the command, the daemon and the plug-ins import", () => {
    const sources = "{{cli,oracle,lab,devnet/{light,market},packages/*}/src/**/*.ts,cli/*.mjs}";
    assert.deepEqual(unmetImports(sources, MARKET_WORKSPACES), []);
    assert.notDeepEqual(unmetImports(sources, ["cli"]), []);
  });

  it("give the app all that it imports", () => {
    const sources = "frontend/{app,features,pages,ui}/**/*.{ts,tsx}";
    assert.deepEqual(unmetImports(sources, [...MARKET_WORKSPACES, "frontend"]), []);
  });
});
