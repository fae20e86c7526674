import assert from "node:assert/strict";
import { builtinModules } from "node:module";
import { posix } from "node:path";
import { describe, it } from "node:test";
import { files, isHandWritten, read } from "./checkout.ts";

interface Manifest {
  readonly name: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

/** Packages that our files do not import: programs, types, and imports of generated files and other packages. */
const UNNAMED =
  /^(@types\/.*|@biomejs\/biome|@foundry-rs\/.*|@libp2p\/webrtc|dependency-cruiser|mocha|node-datachannel|react-dom|solhint|typescript)$/;

const workspaces = new Map(
  [...files]
    .filter((path) => posix.basename(path) === "package.json")
    .map((path) => [posix.dirname(path), JSON.parse(read(path)) as Manifest] as const),
);

function workspaceOf(path: string): string {
  const folder = posix.dirname(path);
  return workspaces.has(folder) || folder === "." ? folder : workspaceOf(folder);
}

/** The names of the packages that a file imports. */
function packagesIn(text: string): string[] {
  const imports = text.matchAll(
    /(?:^(?:import|export|\})[^"\n]* from |^import |\bimport\(\s*|\brequire(?:\.resolve)?\(\s*)"(?!node:)([^"]+)"/gm,
  );
  return [...imports]
    .map(([, name = ""]) => /^(?:@[\w.-]+\/)?\w[\w.-]*/.exec(name)?.[0] ?? "")
    .filter((name) => name !== "" && !builtinModules.includes(name));
}

describe("the packages of each workspace", () => {
  const imported = new Map([...workspaces.keys()].map((workspace) => [workspace, new Map<string, string>()]));
  const texts = new Map([...workspaces.keys()].map((workspace) => [workspace, ""]));
  for (const path of [...files].filter((path) => isHandWritten(path) && !path.endsWith(".go"))) {
    const [workspace, text] = [workspaceOf(path), read(path)];
    texts.set(workspace, texts.get(workspace) + text);
    for (const name of packagesIn(text)) imported.get(workspace)?.set(name, path);
  }
  const declared = ({ dependencies, devDependencies, peerDependencies, optionalDependencies }: Manifest) =>
    Object.keys({ ...dependencies, ...devDependencies, ...peerDependencies, ...optionalDependencies });

  it("are declared where they are imported", () => {
    const missing = [...imported].flatMap(([workspace, packages]) => {
      const manifest = workspaces.get(workspace);
      const known = manifest === undefined ? [] : [manifest.name, ...declared(manifest)];
      return [...packages]
        .filter(([name]) => !known.includes(name))
        .map(([name, path]) => `${workspace}: ${name} (${path})`);
    });
    assert.deepEqual(missing, []);
  });

  it("are all used", () => {
    const unused = [...workspaces].flatMap(([workspace, manifest]) =>
      declared(manifest)
        .filter((name) => !UNNAMED.test(name) && !texts.get(workspace)?.includes(`"${name}`))
        .map((name) => `${workspace}: ${name}`),
    );
    assert.deepEqual(unused, []);
  });
});

it("Go packages import each other as docs/internals/architecture.md says", () => {
  const allowed: Readonly<Record<string, RegExp>> = {
    activity: /^activity/,
    sealed: /^(sealed|activity)/,
    sessions: /^sessions/,
    userland: /^userland/,
    intercept: /^intercept/,
    net: /^(net|intercept|protocol)/,
  };
  const wrong = [...files]
    .filter((path) => path.endsWith(".go"))
    .flatMap((path) =>
      [...read(path).matchAll(/^\s*"dekuper\.io\/agent\/internal\/(.+)"$/gm)].map(([, name = ""]) => ({
        path,
        name,
      })),
    )
    .filter(({ path, name }) => allowed[path.split("/")[2] ?? ""]?.test(name) === false);
  assert.deepEqual(wrong, []);
});
