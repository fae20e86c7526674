import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { signalProcess } from "@dekuper/protocol/host";
import { root } from "../lib/run-suite.ts";
import { findProgram } from "../packages/user.ts";

/** How set-up ended. One of the two is null. */
export interface End {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A running set-up, in its own process group. */
export interface SetUp {
  readonly child: ChildProcess;
  readonly ended: Promise<End>;
  /** The same, but only when no program that set-up started still writes to its output. */
  readonly closed: Promise<End>;
  stdout(): string;
  stderr(): string;
  /** Waits until the condition holds. Fails at once, with its output, if set-up ends before. */
  until(what: string, holds: () => boolean): Promise<void>;
}

/** What each stand-in does after it has noted its arguments and waited at the gate. */
const STAND_INS = {
  // dpkg knows what lies in installed/; apt-get puts there what it is asked for by name.
  "dpkg-query": '[ -e "$PROJECT/installed/$3" ] && printf installed',
  dpkg: "",
  unshare: "",
  "apt-get":
    '[ "$1" != install ] || for name; do case $name in -* | *=*) ;; *) touch "$PROJECT/installed/$name" ;; esac; done',
  npm: `case "$1" in
    ci) mkdir -p node_modules && cp package-lock.json node_modules/content ;;
    install) mkdir -p "$3/node_modules/node/bin" && cp "$PROJECT/node-26" "$3/node_modules/node/bin/node" ;;
  esac`,
} as const;

export type StandIn = keyof typeof STAND_INS;

interface Wish {
  /** Debian packages that the embedded cluster needs. */
  readonly packages?: readonly string[];
  readonly standIns?: readonly StandIn[];
  /** False: the PATH has nothing of this machine but what the stand-ins call. So it has no flock, as on a Mac. */
  readonly hasFlock?: boolean;
}

/** A folder with a copy of set-up, package lists, a cache, a command, and stand-ins for the programs that set-up calls. */
export class Project {
  readonly dir = mkdtempSync(join(tmpdir(), "dekuper-set-up-"));
  readonly #started: SetUp[] = [];
  readonly #path: string;

  constructor(t: TestContext, options: Wish = {}) {
    t.after(async () => {
      this.openGate();
      for (const { child } of this.#started) this.#killGroup(child);
      await Promise.all(this.#started.map(({ closed }) => closed));
      await rm(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
    });
    chmodSync(this.dir, 0o777);
    for (const folder of ["scripts", "packages/kubernetes/src/tools", "bin", "installed", "asked"])
      mkdirSync(this.path(folder), { recursive: true });
    for (const name of ["setup.mjs", "add-app-packages.mjs"])
      copyFileSync(join(root, "scripts", name), this.path("scripts", name));
    for (const part of ["cli/bin", "packages/machine", "packages/kubernetes/src/network/pasta.sh"])
      cpSync(join(root, part), this.path(part), { recursive: true });
    this.writeGoInstaller(`console.log('{"GOROOT":"pinned"}')`);
    this.#path = [this.path("bin"), ...(options.hasFlock === false ? [] : [process.env.PATH])].join(
      delimiter,
    );
    if (options.hasFlock === false)
      for (const name of ["cp", "mkdir", "rmdir", "sleep"])
        symlinkSync(findProgram(name), this.path("bin", name));
    writeFileSync(
      this.path("packages/kubernetes", "debian-packages.txt"),
      (options.packages ?? []).join("\n"),
    );
    writeFileSync(
      this.path("package.json"),
      JSON.stringify({ name: "tiny", version: "1.0.0", private: true }),
    );
    this.writeLock("first");
    this.#write("node-26", `[ "$1" = --version ] && echo v26.15.1 || exec "${process.execPath}" "$@"`);
    for (const name of options.standIns ?? ["npm", "dpkg", "dpkg-query", "apt-get", "unshare"])
      this.replace(name);
  }

  path(...parts: string[]): string {
    return join(this.dir, ...parts);
  }

  writeLock(content: string): void {
    writeFileSync(this.path("package-lock.json"), content);
  }

  writeCommand(text: string): void {
    writeFileSync(this.path("command.mjs"), text);
  }

  /** `test/light/tools.test.ts` runs the real one. */
  writeGoInstaller(text: string): void {
    writeFileSync(this.path("packages/kubernetes/src/tools/go.ts"), text);
  }

  /** Puts a stand-in on the PATH. It notes its arguments, and waits while the gate is shut. */
  replace(name: StandIn, work: string = STAND_INS[name]): void {
    const isQuery = name === "dpkg-query" || name === "unshare";
    const lines = [
      `PROJECT="${this.dir}"`,
      ...(isQuery
        ? []
        : [
            `echo "$*" >> "$PROJECT/asked/${name}"`,
            `mkdir "$PROJECT/busy-${name}" || echo "two at once" >> "$PROJECT/asked/${name}"`,
            'while [ -e "$PROJECT/gate" ]; do sleep 0.05; done',
          ]),
      work,
      ...(isQuery ? [] : [`code=$?; rmdir "$PROJECT/busy-${name}"; exit $code`]),
    ];
    this.#write(join("bin", name), lines.join("\n"));
  }

  shutGate(): void {
    writeFileSync(this.path("gate"), "");
  }

  openGate(): Promise<void> {
    return rm(this.path("gate"), { force: true });
  }

  /** The arguments of each call of a stand-in, one line a call. */
  asked(name: StandIn): string[] {
    const file = this.path("asked", name);
    // The shell creates the file before it writes the line.
    return existsSync(file) ? readFileSync(file, "utf8").split("\n").filter(Boolean) : [];
  }

  /** The files of the processes that hold a lock without flock. */
  lockHolders(): string[] {
    return globSync("cache/dekuper/locks/*.holders/*", { cwd: this.dir });
  }

  /** Starts set-up, or another `file` of the project. `preload` is a line of JavaScript that runs before it. */
  start(
    args: readonly string[] = [],
    options: { node?: string; preload?: string; file?: string } = {},
  ): SetUp {
    const preload =
      options.preload === undefined
        ? []
        : ["--import", `data:text/javascript,${encodeURIComponent(options.preload)}`];
    const child = spawn(
      options.node ?? process.execPath,
      [...preload, this.path(options.file ?? "scripts/setup.mjs"), ...args],
      {
        cwd: tmpdir(),
        detached: true,
        env: {
          PATH: this.#path,
          HOME: this.dir,
          XDG_CACHE_HOME: this.path("cache"),
        },
      },
    );
    const output = { stdout: "", stderr: "" };
    for (const name of ["stdout", "stderr"] as const) {
      child[name].setEncoding("utf8").on("data", (text: string) => {
        output[name] += text;
      });
    }
    const upon = (event: "exit" | "close") =>
      new Promise<End>((resolve, reject) => {
        child.once("error", reject).once(event, (code, signal) => resolve({ code, signal }));
      });
    let isClosed = false;
    child.once("close", () => {
      isClosed = true;
    });
    const started: SetUp = {
      child,
      ended: upon("exit"),
      closed: upon("close"),
      stdout: () => output.stdout,
      stderr: () => output.stderr,
      until: (what, holds) =>
        until(what, () => {
          if (holds()) return true;
          assert.ok(!isClosed, `set-up has ended before ${what}: ${output.stderr}`);
          return false;
        }),
    };
    this.#started.push(started);
    return started;
  }

  /** Starts set-up, and returns when it waits for this stand-in at the shut gate. */
  async startUntil(name: StandIn, ...how: Parameters<Project["start"]>): Promise<SetUp> {
    const { length } = this.asked(name);
    this.shutGate();
    const setUp = this.start(...how);
    await setUp.until(`${name} is asked`, () => this.asked(name).length > length);
    return setUp;
  }

  /** Kills it with everything that it has started, as a power cut would. */
  async killAll(setUp: SetUp): Promise<void> {
    this.#killGroup(setUp.child);
    await setUp.closed;
    await this.openGate();
    for (const name of ["npm", "apt-get", "dpkg"])
      await rm(this.path(`busy-${name}`), { recursive: true, force: true });
  }

  #killGroup(child: ChildProcess): void {
    if (child.pid !== undefined) signalProcess(-child.pid, "SIGKILL");
  }

  #write(name: string, script: string): void {
    writeFileSync(this.path(name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
}

/** Waits until the condition holds, at most three minutes. */
export async function until(what: string, holds: () => boolean): Promise<void> {
  const deadline = Date.now() + 180_000;
  while (!holds()) {
    if (Date.now() > deadline) throw new Error(`gave up waiting until ${what}`);
    await sleep(20);
  }
}

/** Makes set-up see this user and system, with writable cgroups. */
export function onMachine(uid: number, system: string): { preload: string } {
  const files = { "/etc/os-release": `ID=${system}\n`, "/proc/self/uid_map": "0 0 4294967295\n" };
  return {
    preload: `import fs from "node:fs"; import module from "node:module";
      const [files, read] = [${JSON.stringify(files)}, fs.readFileSync];
      fs.readFileSync = (path, ...rest) => files[path] ?? read(path, ...rest);
      fs.accessSync = () => {};
      process.getuid = () => ${uid};
      module.syncBuiltinESMExports();`,
  };
}

export const done = { code: 0, signal: null };

/** Checks how set-up ended. Shows its output if it ended otherwise. */
export async function endsWith(setUp: SetUp, end: End): Promise<void> {
  assert.deepEqual(await setUp.closed, end, setUp.stderr());
}

/** Starts a second set-up while the first one waits for a program. Checks that it waits, and that both succeed. */
export async function runTwoAtOnce(
  project: Project,
  ...[program, ...how]: Parameters<Project["startUntil"]>
) {
  const first = await project.startUntil(program, ...how);
  const second = project.start(...how);
  await second.until("the second waits", () => /waiting for another set-up \(.+\)/.test(second.stderr()));
  await project.openGate();
  await Promise.all([endsWith(first, done), endsWith(second, done)]);
}

/** An older Node of this machine. Without one, the running Node pretends to be version 20. */
export function oldNode(): { node?: string; preload?: string } {
  for (const folder of (process.env.PATH ?? "").split(delimiter)) {
    const node = join(folder, "node");
    if (!existsSync(node)) continue;
    const [major] = execFileSync(node, ["-p", "process.versions.node"], { encoding: "utf8" }).split(".");
    if (Number(major) >= 18 && Number(major) < 26) return { node };
  }
  return {
    preload: 'Object.defineProperty(process,"versions",{value:{...process.versions,node:"20.0.0"}})',
  };
}
