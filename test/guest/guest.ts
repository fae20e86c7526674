/** A machine like a user's, as `gpu1.example.org` of a `Lan`, which is all that it can reach. Tests log in to it with ssh. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { accessSync, constants, globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { endingWithUs } from "../../packages/kubernetes/src/machine/command.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { ADDRESS, type DiskOptions, writeDisk } from "./disk.ts";
import { ensureUserModeLinux } from "./uml.ts";

export type Account = "root" | "owner";

export interface GuestOptions extends DiskOptions {
  /** `stock` is Debian's own, under QEMU. `fast` is that too where KVM exists, and otherwise user-mode-linux. */
  readonly kernel: "stock" | "fast";
}

/** The guest's port of the LAN's bridge. User-mode-linux crashes on a tap, so it gets the other end of a veth link. */
const PORT = "gpu1";
const CABLE = "gpu1-cable";
/** The default of Debian 13 and Ubuntu 24.04. */
const MAX_MAP_COUNT = { file: "/proc/sys/vm/max_map_count", value: 1_048_576 };
const MEMORY = "6G";
const KERNEL_ARGUMENTS = [
  "rw",
  "quiet",
  "panic=0",
  "systemd.show_status=0",
  "systemd.default_device_timeout_sec=900",
];

/** A virtual machine may offer a paravirtual KVM without the processor's support, under which a stock kernel hangs. */
function hasKvm(): boolean {
  try {
    accessSync("/dev/kvm", constants.W_OK);
    return /^flags.* (vmx|svm)\b/m.test(readFileSync("/proc/cpuinfo", "utf8"));
  } catch {
    return false;
  }
}

export class Guest implements AsyncDisposable {
  readonly #folder: string;
  readonly #command: readonly string[];
  #machine: Program | undefined;
  /** Rejects with the console's text if the kernel panics. ssh would wait for many minutes, and name no cause. */
  readonly #panic = Promise.withResolvers<never>();

  static async start(options: GuestOptions): Promise<Guest> {
    const folder = scratchFolder();
    const system = await writeDisk(folder, options);
    // `DEKUPER_TEST_KERNEL=stock` runs every scenario under QEMU.
    const isStock = options.kernel === "stock" || process.env.DEKUPER_TEST_KERNEL === "stock" || hasKvm();
    const disk = join(folder, "disk");
    const link = isStock ? `tuntap add ${PORT} mode tap` : `link add ${CABLE} up type veth peer name ${PORT}`;
    execFileSync("ip", ["-batch", "-"], { input: `${link}\nlink set ${PORT} up master lan\n` });
    const guest = new Guest(folder, isStock ? qemu(system, disk) : await userModeLinux(disk));
    await guest.boot().catch(async (error) => {
      await guest.cutPower();
      throw error;
    });
    return guest;
  }

  private constructor(folder: string, command: readonly string[]) {
    this.#folder = folder;
    this.#command = command;
    this.#panic.promise.catch(() => undefined);
  }

  /** Types a line into a new session. With `hasTerminal`, the session has a terminal of 80 columns. */
  start(account: Account, line: string, hasTerminal = false): Program {
    const options = {
      IdentityFile: join(this.#folder, "key"),
      BatchMode: "yes",
      StrictHostKeyChecking: "no",
      UserKnownHostsFile: "/dev/null",
      LogLevel: "error",
      ConnectTimeout: "60",
      RequestTTY: hasTerminal ? "force" : "no",
    };
    const flags = Object.entries(options).map(([name, value]) => `-o${name}=${value}`);
    return new Program("ssh", ["-F", "none", ...flags, `${account}@${ADDRESS}`, line], { hasTerminal });
  }

  /** Returns what the line printed, as one line. */
  async run(account: Account, line: string, exitCode = 0): Promise<string> {
    await using session = this.start(account, line);
    return await Promise.race([session.said(exitCode), this.#panic.promise]);
  }

  /** Returns the standard output of a line that root types. */
  async read(line: string): Promise<string> {
    await using session = this.start("root", line);
    return (await Promise.race([session.output(), this.#panic.promise])).trim();
  }

  async boot(): Promise<void> {
    const alone = ["unshare", "--mount", "--pid", "--fork", "--kill-child"];
    const [program = "", ...args] = endingWithUs([...alone, ...this.#command], "KILL");
    const machine = new Program(program, args, { cwd: this.#folder });
    machine.child.stdout?.on("data", () => {
      if (machine.stdout().includes("end Kernel panic")) this.#panic.reject(new Error(machine.tail()));
    });
    this.#machine = machine;
    await this.#untilBooted();
  }

  /** Reboots as an administrator would, and waits until the machine is up again. */
  async reboot(): Promise<void> {
    const former = await this.read("cat /proc/sys/kernel/random/boot_id");
    await this.start("root", "systemctl reboot").ended;
    await this.#untilBooted(former);
  }

  /** Whatever the guest's kernel has not written to the disk is lost. */
  async cutPower(): Promise<void> {
    await this.#machine?.[Symbol.asyncDispose]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cutPower();
  }

  async #untilBooted(formerId = ""): Promise<void> {
    const machine = this.#machine ?? assert.fail();
    const isUp = async () => {
      assert.equal(machine.child.exitCode, null, machine.tail());
      const session = this.start("root", "cat /proc/sys/kernel/random/boot_id");
      return (await session.ended) === 0 && session.stdout().trim() !== formerId;
    };
    await until("the guest's boot", isUp, {
      timeoutMs: 1_800_000,
      intervalMs: 2_000,
      context: () => machine.tail(),
    });
  }
}

function qemu(system: string, disk: string): string[] {
  const [kernel = "", initrd = ""] = ["vmlinuz", "initrd.img"].flatMap((name) =>
    globSync(join(system, `boot/${name}-*`)),
  );
  // Vector instructions are slow to emulate, and so are the mitigations of a processor's faults.
  // With a thread for each core, QEMU before 8.1 may run stale code after the kernel has patched itself, which panics at an `int3`.
  const processor = hasKvm()
    ? ["-accel", "kvm", "-cpu", "host"]
    : ["-accel", "tcg,thread=single,tb-size=1024", "-cpu", "Westmere,+rdrand"];
  return [
    ...["qemu-system-x86_64", "-machine", "q35", ...processor, "-smp", "2", "-m", MEMORY],
    ...["-nodefaults", "-display", "none", "-serial", "stdio", "-kernel", kernel, "-initrd", initrd],
    ...["-append", ["root=/dev/vda", "console=ttyS0", "mitigations=off", ...KERNEL_ARGUMENTS].join(" ")],
    ...["-drive", `file=${disk},format=raw,if=virtio,cache=unsafe`],
    ...["-nic", `tap,ifname=${PORT},script=no,downscript=no,model=virtio-net-pci`],
  ];
}

async function userModeLinux(disk: string): Promise<string[]> {
  // Each page of a guest's process may be a mapping here, and with the old default one of 256 MB crashes.
  if (Number(readFileSync(MAX_MAP_COUNT.file, "utf8")) < MAX_MAP_COUNT.value)
    writeFileSync(MAX_MAP_COUNT.file, String(MAX_MAP_COUNT.value));
  // It keeps the guest's memory in a file of TMPDIR.
  // Each system call switches between two processes, which is several times as fast on one core. Guests take different ones.
  const inMemory = `mkdir -p memory && mount -t tmpfs -o size=${MEMORY},huge=always memory memory
    for core in $(seq 0 $(($(nproc) - 1))); do exec 9> /run/lock/dekuper-guest-$core; flock --nonblock 9 && break; done
    HOME=$PWD TMPDIR=memory taskset --cpu-list $core "$@"`;
  return [
    ...["sh", "-c", inMemory, "sh", await ensureUserModeLinux({ cacheDir: defaultCacheDir() })],
    ...[
      `mem=${MEMORY}`,
      "sysctl.kernel.io_uring_disabled=2",
      "seccomp=on",
      `ubd0=${disk}`,
      "root=/dev/ubda",
      "con=null",
      "con0=null,fd:1",
    ],
    ...[`vec0:transport=raw,ifname=${CABLE},gro=1`, ...KERNEL_ARGUMENTS],
  ];
}
