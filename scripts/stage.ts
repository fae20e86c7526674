/**
 * Writes Dekuper's own files of the images: `npm run stage [-- --to FOLDER]` makes `node/` and `agent/`, which `npm run images` packs.
 * The daemon's dependencies are those of package-lock.json. `--arch` is as for `pack`.
 */
import { execFile } from "node:child_process";
import { chmod, cp, mkdir, readFile, realpath, rm, symlink } from "node:fs/promises";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";

const run = promisify(execFile);
const root = dirname(dirname(fileURLToPath(import.meta.url)));

const HOME = "/opt/dekuper";
/** The packages of the image, by their folders here. */
const WORKSPACES: Readonly<Record<string, string>> = {
  cli: "dekuper",
  oracle: "@dekuper/node",
  "packages/client": "@dekuper/client",
  "packages/project": "@dekuper/project",
  "packages/tune": "@dekuper/tune",
  "packages/protocol": "@dekuper/protocol",
};
/** Files that no running program reads. */
const UNREAD = /\.([cm]?ts|map)$|\/(readme|changelog)\.md$/i;

async function addOwnPackages(
  modules: string,
  scratch: string,
  architectures: readonly string[],
): Promise<void> {
  const arch = architectures.flatMap((name) => ["--arch", name]);
  const { stdout } = await run(process.execPath, [
    join(root, "scripts", "pack.ts"),
    "--to",
    scratch,
    ...arch,
  ]);
  for (const archive of stdout.trim().split("\n")) {
    await run("tar", ["-xzf", archive, "-C", scratch]);
    const unpacked = join(scratch, "package");
    const { name } = JSON.parse(await readFile(join(unpacked, "package.json"), "utf8")) as { name: string };
    await cp(unpacked, join(modules, name), { recursive: true, filter: (path) => !UNREAD.test(path) });
    await rm(unpacked, { recursive: true });
  }
}

async function addDependencies(modules: string): Promise<void> {
  const workspaces = Object.keys(WORKSPACES).flatMap((name) => ["--workspace", name]);
  const { stdout } = await run("npm", ["ls", "--all", "--parseable", "--omit=dev", ...workspaces], {
    cwd: root,
  });
  for (const folder of stdout.trim().split("\n").slice(1)) {
    if (!(await realpath(folder)).includes("/node_modules/")) continue; // one of ours
    const filter = (path: string) => !UNREAD.test(path) && path !== join(folder, "node_modules");
    const [, workspace = "", rest = ""] = /^(.*?)\/?node_modules\/(.*)$/.exec(relative(root, folder)) ?? [];
    const parent =
      workspace === "" ? modules : join(modules, WORKSPACES[workspace] ?? workspace, "node_modules");
    await cp(folder, join(parent, rest), { recursive: true, filter });
  }
}

const { values } = parseArgs({
  options: {
    to: { type: "string", default: join(root, "dist", "stage") },
    arch: { type: "string", multiple: true, default: [] },
  },
});
const [image = "", agent = "", scratch = ""] = ["node", "agent", "packages"].map((name) =>
  resolve(values.to, name),
);
for (const folder of [image, agent, scratch]) await rm(folder, { recursive: true, force: true });
const modules = join(image, HOME, "node_modules");
await Promise.all([addOwnPackages(modules, scratch, values.arch), addDependencies(modules)]);
const command = join(HOME, "node_modules", "dekuper", "bin", "dekuper.mjs");
await chmod(join(image, command), 0o755);
await mkdir(join(image, "usr/local/bin"), { recursive: true });
await symlink(command, join(image, "usr/local/bin/dekuper"));
await cp(join(modules, "@dekuper", "node", "agent"), agent, { recursive: true });
console.log([image, agent, scratch].join("\n"));
