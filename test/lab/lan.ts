/** A lab's network without a way out: machines with private addresses, each in its own namespaces. Call `enterNewNetwork` first. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { stopCluster } from "@dekuper/kubernetes";
import { endingWithUs } from "../../packages/kubernetes/src/machine/command.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { type Env, Program, type ProgramOptions } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";

export const ROUTER = "192.168.77.1";
const ADDRESSES = {
  gpu1: "192.168.77.11",
  gpu2: "192.168.77.12",
  gpu3: "192.168.77.13",
  laptop: "192.168.77.21",
} as const;

const ip = (lines: string) => execFileSync("ip", ["-batch", "-"], { input: `${lines}\n` });

/**
 * Runs in a machine's new namespaces, with its folder as $0 and its name as $1. sysfs shows the links of whoever mounted it,
 * and pods in user namespaces need one mount of it that nothing covers.
 */
const BOOT = `
hostname "$1"
for name in hosts resolv.conf; do mount --bind "$0/$name" "/etc/$name"; done
mkdir -p /run/netns "$0/sys" && mount -t tmpfs tmpfs /run/netns && mount -t sysfs sysfs "$0/sys"
for path in class/net devices/virtual/net; do mount --bind "$0/sys/$path" "/sys/$path"; done
echo up && exec sleep 7200`;

export class Lan implements AsyncDisposable {
  readonly #machines: Machine[] = [];

  constructor() {
    assert.equal(process.env.IN_OWN_NETWORK, `${process.pid}`, "A LAN needs a network namespace of its own.");
    ip(`link set lo up\nlink add lan up type bridge\naddress add ${ROUTER}/24 dev lan`);
  }

  /** Boots the machine `NAME.example.org`. `command` is the file that its `dekuper` runs. */
  async machine(name: keyof typeof ADDRESSES, command = join(root, "cli/bin/dekuper.mjs")): Promise<Machine> {
    const machine = new Machine(name, command);
    this.#machines.push(machine);
    await machine.boot();
    return machine;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const machine of this.#machines) {
      await machine.cutPower();
      for (const file of globSync(join(machine.home, "node/*/cluster.json")))
        await stopCluster(dirname(file), { remove: true });
    }
    ip("link delete lan");
  }
}

export class Machine {
  readonly name: string;
  readonly address: string;
  readonly home: string;
  readonly unitDir: string;
  readonly env: Env;
  #holder: Program | undefined;

  constructor(name: keyof typeof ADDRESSES, command: string) {
    this.name = name;
    this.address = ADDRESSES[name];
    // As on Debian and Ubuntu, a machine's own name leads to loopback.
    const hosts = Object.entries({ ...ADDRESSES, [name]: "127.0.1.1" }).map(
      ([host, address]) => `${address} ${host}.example.org ${host}\n`,
    );
    this.home = scratchFolder({
      hosts: `127.0.0.1 localhost\n${hosts.join("")}`,
      "resolv.conf": `nameserver ${ROUTER}\n`,
    });
    this.unitDir = join(this.home, "units");
    for (const folder of ["bin", "project", "units"]) mkdirSync(join(this.home, folder));
    symlinkSync(command, join(this.home, "bin/dekuper"));
    const goCaches = execFileSync("go", ["env", "-json", "GOCACHE", "GOMODCACHE"], { encoding: "utf8" });
    this.env = {
      ...JSON.parse(goCaches),
      HOME: this.home,
      XDG_CACHE_HOME: process.env.XDG_CACHE_HOME || join(homedir(), ".cache"),
      ...Object.fromEntries(["CONFIG", "STATE", "DATA"].map((kind) => [`XDG_${kind}_HOME`, ""])),
      PATH: [join(this.home, "bin"), dirname(process.execPath), process.env.PATH].join(delimiter),
      DEKUPER_UNIT_DIR: this.unitDir,
      DEKUPER_NODE_DIR: join(this.home, "node"),
      // All machines share the same cores and disk.
      DEKUPER_ORACLE_CPU_REQUEST_SHARE: "0.05",
      DEKUPER_ORACLE_DISK_OVERCOMMIT: "64",
    };
  }

  /** The words that run a program on this machine. */
  get inside(): string[] {
    return ["nsenter", `--target=${this.#holder?.child.pid}`, "--net", "--uts", "--mount"];
  }

  /** Types a line into a shell, in the folder `project` of this machine's home. */
  start(line: string, options: ProgramOptions = {}): Program {
    const { cwd = join(this.home, "project"), env } = options;
    const [program = "", ...args] = [...this.inside, "env", "-C", cwd, "bash", "-c", line];
    return new Program(program, args, { ...options, env: { ...this.env, ...env } });
  }

  /** Returns what the line printed, as one line. */
  run(line: string, exitCode = 0): Promise<string> {
    return this.start(line).said(exitCode);
  }

  async json(words: string) {
    return JSON.parse(await this.start(`dekuper --json ${words}`).output());
  }

  /** Gives the machine new namespaces, without the mounts, links and routes that it had before. */
  async boot(address = this.address): Promise<void> {
    const unshare = ["unshare", "--net", "--uts", "--mount", "sh", "-ec", BOOT, this.home, this.name];
    const [program = "", ...args] = endingWithUs(unshare);
    this.#holder = new Program(program, args);
    await this.#holder.until(/^up$/m);
    ip(`link add ${this.name} up master lan type veth peer name eth0 netns ${this.#holder.child.pid}`);
    await this.run(
      `ip link set lo up && ip link set eth0 up && ip address add ${address}/24 dev eth0 && ip route add default via ${ROUTER}`,
    );
  }

  /** Kills every process that was started on this machine, pods included. */
  async cutPower(): Promise<void> {
    if (this.#holder === undefined) return;
    const namespace = readlinkSync(`/proc/${this.#holder.child.pid}/ns/uts`);
    ip(`link delete ${this.name}`);
    // Freeze all of them first, so that none reacts to another's end, and no orphan escapes.
    const frozen = new Set<number>();
    for (let known = -1; known < frozen.size;) {
      known = frozen.size;
      for (const { pid, parent, uts } of processes())
        if (uts === namespace || frozen.has(parent)) {
          frozen.add(pid);
          send(pid, "SIGSTOP");
        }
    }
    for (const pid of frozen) send(pid, "SIGKILL");
    await until(`the end of ${this.name}'s processes`, () => !processes().some(({ pid }) => frozen.has(pid)));
    this.#holder = undefined;
  }
}

function processes(): { pid: number; parent: number; uts: string }[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        const [, parent] = /^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? [];
        return { pid: Number(pid), parent: Number(parent), uts: readlinkSync(`/proc/${pid}/ns/uts`) };
      } catch {
        return []; // It has ended.
      }
    });
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has ended.
  }
}
