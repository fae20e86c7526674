/** Hands `dekuper run` to the standby process of its folder: see docs/internals/supervisor.md. `src/standby/caller.ts` has the messages. */
import { fstatSync, lstatSync, statSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { processTraits } from "./process-traits.mjs";

/** A process reads these once, or they choose its account. All other variables travel with each command. */
const FIXED =
  /^(DEKUPER_|NODE_|UV_THREAD|SSL_|OPENSSL_|XDG_|LC_)|^(HOME|TMPDIR|TZ|LANG|LANGUAGE|DEBUG)$|_proxy$/i;
/** Paths that mean another file in each process. */
const OWN_FILE = /\/dev\/(std|fd\/|tty)|\/proc\/self\//;
const RUN = /^((-y|--yes|--json|--events|--(market|network|key)[=\0][^\0]*)\0)*run(\0|$)/;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGCONT"];
/** Longest path of a socket on macOS, without what the standby adds while it starts. */
const PATH_BYTES = 90;
const ANSWER_MS = 1_000;

/** @typedef {{ address: string, identity: string }} Place */

/**
 * Returns where the standby of this folder listens, and all that it must share with this process. Undefined if there can be none.
 * @type {(entry: URL) => Place | undefined}
 */
export function standbyPlace(entry) {
  const { env, platform } = process;
  // An edit of one source file would go unnoticed, and a pipe of Windows is open to other users.
  if (entry.pathname.endsWith(".ts") || platform === "win32") return undefined;
  try {
    // A standby stands for the command that has started it.
    if (env.DEKUPER_STANDBY) return JSON.parse(env.DEKUPER_STANDBY);
    const { dev, ino } = statSync(".", { bigint: true });
    const name = `${dev.toString(36)}-${ino.toString(36)}`;
    const address = join(env.XDG_RUNTIME_DIR || tmpdir(), `dekuper-${process.getuid()}`, name);
    const identity = JSON.stringify([
      [entry.href, statSync(entry).ctimeMs, process.cwd()],
      processTraits(),
      Object.entries(env)
        .filter(([variable]) => FIXED.test(variable))
        .sort(),
    ]);
    return Buffer.byteLength(address) > PATH_BYTES ? undefined : { address, identity };
  } catch {
    return undefined;
  }
}

/**
 * Runs the command line in the standby, and returns its exit code. Returns undefined only if the standby has not got it.
 * @type {(place: Place, argv: string[]) => Promise<number | undefined>}
 */
export async function runInStandby({ address, identity }, argv) {
  if (!RUN.test(argv.slice(2).join("\0")) || OWN_FILE.test(argv.join() + identity) || !mayCall(address, argv))
    return undefined;
  const socket = connect(address).setEncoding("utf8").setTimeout(ANSWER_MS);
  const send = (message) => socket.write(`${JSON.stringify(message)}\n`);
  let relay;
  let rest = "";
  socket.on("data", (text) => {
    const lines = (rest + text).split("\n");
    rest = lines.pop();
    for (const line of lines)
      if (relay === undefined) relay = handOver(socket.setTimeout(0), send, argv);
      else relay.take(JSON.parse(line));
  });
  socket.on("timeout", () => socket.destroy()).on("error", () => undefined);
  send({ identity });
  await new Promise((resolve) => socket.on("close", resolve));
  return relay?.end();
}

/**
 * Only a folder of this user's own gets the environment. What is piped in may be meant for the task file, unless it feeds a loop of
 * submissions. Linux makes sure that a standby cannot open its own stdin by mistake.
 * @type {(address: string, argv: string[]) => boolean}
 */
function mayCall(address, argv) {
  const isInLoop =
    process.platform === "linux" &&
    argv.includes("--wait") &&
    !argv.some((word) => /^(--commands=)?-$/.test(word));
  try {
    const [folder, input] = [lstatSync(dirname(address)), fstatSync(0)];
    const isPrivate = folder.isDirectory() && folder.uid === process.getuid() && (folder.mode & 0o077) === 0;
    return isPrivate && (isInLoop || (!input.isFIFO() && !input.isFile()));
  } catch {
    return false;
  }
}

/**
 * Sends the command line, and lends this process's streams and signals to it.
 * @type {(socket: import("node:net").Socket, send: (message: object) => unknown, argv: string[]) => { take(message: object): void, end(): number }}
 */
function handOver(socket, send, argv) {
  const screenOf = ({ isTTY, columns, rows }) => ({ isTTY, columns, rows });
  const { stdout, stderr, env } = process;
  const listeners = new Map(SIGNALS.map((signal) => [signal, () => send({ signal })]));
  for (const [signal, listener] of listeners) process.on(signal, listener);
  const full = new Set();
  const resume = (stream) => full.delete(stream) && full.size === 0 && socket.resume();
  for (const [name, stream] of Object.entries({ stdout, stderr })) {
    stream.on("resize", () => send({ stream: name, screen: screenOf(stream) }));
    stream.on("drain", () => resume(stream));
    stream.on("error", ({ code, message }) => {
      send({ stream: name, error: { code, message } });
      resume(stream);
    });
  }
  // Opening stdin takes time, and matters only on a terminal.
  const stdin = fstatSync(0).isCharacterDevice() && process.stdin.isTTY ? process.stdin : undefined;
  stdin?.pause().on("data", (bytes) => send({ typed: bytes.toString("base64") }));
  stdin?.on("end", () => send({ typed: null })).on("error", () => send({ typed: null }));
  send({ argv, env, stdout: screenOf(stdout), stderr: screenOf(stderr), hasKeyboard: stdin !== undefined });

  let code;
  const take = ({ stream, bytes, isRaw, isReading, raise, exitCode }) => {
    if (bytes !== undefined && !process[stream].write(Buffer.from(bytes, "base64"))) {
      full.add(process[stream]);
      socket.pause();
    }
    if (isRaw !== undefined) stdin?.setRawMode(isRaw);
    if (isReading !== undefined) stdin?.[isReading ? "resume" : "pause"]();
    if (raise !== undefined) process.removeAllListeners(raise).kill(process.pid, raise);
    code ??= exitCode;
  };
  const end = () => {
    stdin?.pause();
    for (const [signal, listener] of listeners) process.off(signal, listener);
    if (code !== undefined) return code;
    stderr.write(
      "The background process that ran this command has ended. Its run may still be active: `dekuper list` shows it, and `dekuper attach` follows it.\n",
    );
    return 1;
  };
  return { take, end };
}
