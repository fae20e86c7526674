/**
 * Installs and controls a long-lived process. Root gets a system unit, and anybody else a unit of their own service manager.
 * With `DEKUPER_UNIT_DIR`, or without systemd, the unit is only written, and its command runs in the background.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { configFolder, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { ProcessFile } from "./process-file.ts";
import { parseUnit, renderUnit, type Scope, type Unit } from "./unit.ts";

const INHERITED = /^(HOME|PATH|DEKUPER_STATE|XDG_(CACHE|CONFIG|DATA|STATE)_HOME)$/;
/** systemd's default for `TimeoutStopSec`. */
const STOP_TIMEOUT_MS = 90_000;
const LOG_LINES = 12;

/** Returns the command line that runs this clone's `dekuper` with this Node. */
export function dekuperCommand(...args: readonly string[]): string[] {
  return [process.execPath, fileURLToPath(new URL("../../../cli/bin/dekuper.mjs", import.meta.url)), ...args];
}

/** Returns the variables with which a unit finds the same folders and programs as this command. */
export function inheritedEnv(env: NodeJS.ProcessEnv): Record<string, string> {
  const names = Object.keys(env).filter((name) => INHERITED.test(name) && env[name]);
  return Object.fromEntries(names.sort().map((name) => [name, env[name] ?? ""]));
}

export interface ServiceOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Holds the log and the process's identity, unless systemd runs it. */
  readonly folder: string;
  /** Default: `system` for root. */
  readonly scope?: Scope;
}

export class Service {
  /** The unit's path. */
  readonly file: string;
  readonly #unit: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #scope: Scope;
  readonly #usesSystemd: boolean;
  readonly #logFile: string;
  readonly #background: ProcessFile;

  constructor(
    name: string,
    { env, folder, scope = process.getuid?.() === 0 ? "system" : "user" }: ServiceOptions,
  ) {
    const runtime = env.XDG_RUNTIME_DIR || `/run/user/${process.getuid?.()}`;
    const [manager, units] =
      scope === "system"
        ? ["/run/systemd/system", "/etc/systemd/system"]
        : [join(runtime, "systemd"), join(dirname(configFolder(env)), "systemd", "user")];
    this.#unit = `${name}.service`;
    this.#env = { ...env, XDG_RUNTIME_DIR: runtime };
    this.#scope = scope;
    this.#usesSystemd = !env.DEKUPER_UNIT_DIR && existsSync(manager);
    this.#logFile = join(folder, `${name}.log`);
    this.#background = new ProcessFile(join(folder, `${name}.process.json`));
    this.file = resolve(env.DEKUPER_UNIT_DIR || (this.#usesSystemd ? units : folder), this.#unit);
  }

  /** The command that shows the log. */
  get logHint(): string {
    return this.#usesSystemd ? `journalctl ${this.#journalFilter}` : `tail ${shellQuote(this.#logFile)}`;
  }

  /** Writes, enables and starts the unit. A running process is restarted only if its unit has changed. */
  async install(unit: Unit): Promise<{ file: string; warnings: string[] }> {
    const { file } = this;
    const text = renderUnit(unit, this.#scope);
    if (!existsSync(file) || readFileSync(file, "utf8") !== text) {
      await this.stop();
      writePrivateFile(file, text);
    }
    chmodSync(file, 0o644);
    const warnings = await this.#enable();
    await this.start();
    return { file, warnings };
  }

  async start(): Promise<void> {
    if (this.#usesSystemd) return void (await this.#systemctl("start", this.#unit));
    if (this.#background.isRunning()) return;
    const { command, env } = parseUnit(readFileSync(this.file, "utf8"));
    const [program = "", ...args] = command;
    mkdirSync(dirname(this.#logFile), { recursive: true, mode: 0o700 });
    const log = openSync(this.#logFile, "a", 0o600);
    // Like systemd, pass on neither the caller's variables nor its folder.
    const child = spawn(program, args, { detached: true, stdio: ["ignore", log, log], env, cwd: "/" });
    closeSync(log);
    this.#background.remember(child.pid);
    await once(child, "spawn");
    child.unref();
  }

  async stop(): Promise<void> {
    await this.#background.stop(STOP_TIMEOUT_MS);
    if (this.#usesSystemd && existsSync(this.file)) await this.#systemctl("stop", this.#unit);
  }

  /** Stops the process, and deletes its unit. Safe to repeat. */
  async remove(): Promise<void> {
    await this.stop();
    if (this.#usesSystemd && existsSync(this.file)) await this.#systemctl("disable", this.#unit);
    rmSync(this.file, { force: true });
    if (this.#usesSystemd) await this.#systemctl("daemon-reload");
  }

  async isRunning(): Promise<boolean> {
    if (!this.#usesSystemd) return this.#background.isRunning();
    return succeeds(this.#systemctl("is-active", this.#unit));
  }

  /** Returns the end of the log, or nothing if it cannot be read. */
  async lastLines(): Promise<string> {
    const lines = `--lines=${LOG_LINES}`;
    const read = this.#usesSystemd
      ? this.#run("journalctl", this.#journalFilter, lines, "--output=cat")
      : this.#run("tail", lines, this.#logFile);
    return (await read.catch(() => "")).trimEnd();
  }

  /** Returns warnings if the process will not start at boot. */
  async #enable(): Promise<string[]> {
    if (this.#env.DEKUPER_UNIT_DIR) return [];
    if (!this.#usesSystemd)
      return [
        `systemd does not run for this account, so nothing restarts the service after a crash or a reboot. Its command is in ${this.file}.`,
      ];
    await this.#systemctl("daemon-reload");
    await this.#systemctl("enable", this.#unit);
    if (this.#scope === "system") return [];
    const { username } = userInfo();
    if (existsSync(join("/var/lib/systemd/linger", username))) return [];
    if (await succeeds(this.#run("loginctl", "--no-ask-password", "enable-linger"))) return [];
    return [
      `The service runs only while you are logged in, until you run \`sudo loginctl enable-linger ${shellQuote(username)}\`.`,
    ];
  }

  get #journalFilter(): string {
    return `--${this.#scope === "user" ? "user-unit" : "unit"}=${this.#unit}`;
  }

  #systemctl(...args: readonly string[]): Promise<string> {
    return this.#run("systemctl", `--${this.#scope}`, ...args);
  }

  async #run(program: string, ...args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(program, args, { env: this.#env }).catch((cause) => {
      const why = cause.stderr?.trim() || cause.message;
      throw new DekuperError("COMPONENT_FAILED", `\`${program} ${args.join(" ")}\` failed: ${why}`, {
        hint: `\`${this.logHint}\` shows the service's log.`,
        cause,
      });
    });
    return stdout;
  }
}

const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  );
