import { once } from "node:events";
import { lstatSync, mkdirSync, renameSync, rmdirSync, rmSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { CallerProcess, type CommandRequest } from "./caller.ts";

/**
 * The socket path of a folder's standby process, and a fingerprint of the environment that callers must match.
 * `bin/launcher/standby.mjs` computes both.
 */
export interface StandbyEndpoint {
  readonly address: string;
  readonly identity: string;
}

export interface CommandRunner {
  isReady(): boolean;
  /** Runs a command line, and returns its exit code. */
  run(argv: readonly string[], caller: CallerProcess): Promise<number>;
  /** Called before the exit code is sent to the caller. Returns false if the standby process must exit after this command. */
  goesOn(): boolean;
}

/**
 * The standby's socket server, which serves one caller at a time and rejects the others. While a command runs, this
 * process adopts the caller's environment variables and exits if the caller is killed, so commands need no special
 * handling.
 */
export class StandbyServer {
  /** The number of callers accepted so far. */
  calls = 0;
  readonly #place: StandbyEndpoint;
  readonly #service: CommandRunner;
  #socket: Socket | undefined;
  #caller: CallerProcess | undefined;
  #inode: bigint | undefined;
  #isEnding = false;

  constructor(place: StandbyEndpoint, service: CommandRunner) {
    this.#place = place;
    this.#service = service;
  }

  get isBusy(): boolean {
    return this.#socket !== undefined;
  }

  /** True while the socket file belongs to this process, and false once a newer standby has replaced it. */
  get hasAddress(): boolean {
    return lstatSync(this.#place.address, { bigint: true, throwIfNoEntry: false })?.ino === this.#inode;
  }

  /** Listens on the socket path, replacing any previous standby's socket. Throws if other users can access its folder. */
  async listen(): Promise<void> {
    const { address } = this.#place;
    const [folder, draft] = [dirname(address), `${address}.${process.pid}`];
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const { uid, mode } = lstatSync(folder);
    if (uid !== process.getuid?.() || (mode & 0o077) !== 0)
      throw new Error(`${folder} is open to other users.`);
    rmSync(draft, { force: true });
    const server = createServer((socket) => this.#accept(socket));
    await once(server.listen(draft), "listening");
    this.#inode = lstatSync(draft, { bigint: true }).ino;
    renameSync(draft, address);
    process.on("exit", () => this.#leaveAddress());
    process.on("uncaughtExceptionMonitor", (error) => this.#caller?.stderr.write(`${error.stack}\n`));
    // During a prompt, Ctrl-C and Ctrl-Z raise signals in this process, so treat those as the caller's signals.
    process.on("SIGTSTP", () => this.#caller?.send({ raise: "SIGTSTP" }));
    process.on("SIGINT", () => (this.#caller ?? process.exit()).take({ signal: "SIGINT" }));
    process.on("SIGTERM", () => {
      this.#isEnding = true;
      if (!this.isBusy) process.exit();
      this.#caller?.take({ signal: "SIGTERM" });
    });
  }

  #accept(socket: Socket): void {
    let isOver = false;
    const lines = createInterface({ input: socket }).on("error", () => undefined);
    socket.on("error", () => undefined);
    socket.on("close", () => {
      if (this.#socket !== socket) return;
      if (this.#caller !== undefined || this.#isEnding) process.exit();
      this.#socket = undefined;
    });
    lines.on("line", (line) => {
      if (isOver) return;
      if (this.#socket !== socket) {
        isOver = !this.#admits(line);
        if (isOver) return void socket.destroy();
        this.#socket = socket;
        this.calls++;
        socket.write("{}\n");
      } else if (this.#caller !== undefined) this.#caller.take(JSON.parse(line));
      else
        void this.#serve(socket, JSON.parse(line)).then(() => {
          isOver = true;
        });
    });
  }

  #admits(line: string): boolean {
    const isSame = line === JSON.stringify({ identity: this.#place.identity });
    return isSame && !this.isBusy && !this.#isEnding && this.#service.isReady();
  }

  async #serve(socket: Socket, request: CommandRequest): Promise<void> {
    const own = { ...process.env };
    const caller = new CallerProcess(socket, request);
    this.#caller = caller;
    setEnvironment(request.env);
    process.argv = [...request.argv];
    const exitCode = await this.#service.run(request.argv, caller);
    setEnvironment(own);
    this.#isEnding ||= !this.#service.goesOn();
    caller.send({ exitCode });
    this.#caller = undefined;
    socket.end();
  }

  #leaveAddress(): void {
    try {
      if (this.hasAddress) rmSync(this.#place.address);
      rmdirSync(dirname(this.#place.address));
    } catch {
      // The folder cannot be removed while other standby processes have sockets in it.
    }
  }
}

function setEnvironment(env: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(process.env)) if (!Object.hasOwn(env, name)) delete process.env[name];
  for (const [name, value] of Object.entries(env)) if (process.env[name] !== value) process.env[name] = value;
}
