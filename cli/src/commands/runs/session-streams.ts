import { once } from "node:events";
import type { TerminalSize, WorkerSession } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import type { Streams } from "../../output/terminal.ts";
import type { Worker } from "./worker.ts";

/** Runs a command inside a worker, connected to the CLI's stdin, stdout and stderr. */
export async function execInWorker(
  context: CommandContext,
  { run, session, rank, node, place }: Worker,
  command: string[],
): Promise<CommandResult> {
  const { out, progress, signal } = context;
  const { stdin, stdout, stderr } = out.streams;
  const hasTerminal = !out.json && stdin.isTTY === true && stdout.isTTY === true;
  const terminal = hasTerminal ? { ...terminalSizeOf(stdout), type: context.env.TERM ?? "xterm" } : undefined;
  const request = { ...place, command, ...(terminal === undefined ? {} : { terminal }) };
  const onCut = (isCut: boolean) => {
    const words = isCut ? "The connection broke. Reconnecting for up to two minutes." : "Connected again.";
    out.note(hasTerminal ? `\r\n${words}\r` : words);
  };
  const joined = await session.links.shell(node, request, signal, onCut);
  progress.clear();
  const written = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
  const exitCode = await pipeSession(joined, out.streams, {
    hasTerminal,
    signal,
    write: async (stream, bytes) => {
      if (out.json) written[stream].push(bytes);
      else if (!(stream === "stdout" ? stdout : stderr).write(bytes))
        await once(stream === "stdout" ? stdout : stderr, "drain");
    },
  });
  const textOf = (pieces: readonly Uint8Array[]) => Buffer.concat(pieces).toString("utf8");
  const { stdout: output, stderr: errors } = written;
  return {
    json: {
      taskId: run.taskId,
      name: run.name,
      worker: rank,
      exitCode,
      stdout: textOf(output),
      stderr: textOf(errors),
    },
    print: () => undefined,
    exitCode,
  };
}

/** Pipes the local streams to and from a worker session until the remote command exits. Returns its exit code. */
async function pipeSession(
  session: WorkerSession,
  { stdin, stdout }: Streams,
  options: {
    /** True to pass keystrokes to the worker in raw mode, so that Ctrl-C interrupts the remote program. */
    readonly hasTerminal: boolean;
    readonly signal: AbortSignal;
    readonly write: (stream: "stdout" | "stderr", bytes: Uint8Array) => Promise<void>;
  },
): Promise<number> {
  const { hasTerminal, signal, write } = options;
  const ignore = () => undefined; // `session.pieces()` below throws the same error
  const onInput = (bytes: Uint8Array) => {
    stdin.pause();
    session.write(bytes).then(() => stdin.resume(), ignore);
  };
  const onEnd = () => void session.end().catch(ignore);
  const onResize = () => void session.resize(terminalSizeOf(stdout)).catch(ignore);
  const onAbort = () => session.close();
  signal.addEventListener("abort", onAbort, { once: true });
  if (hasTerminal) {
    stdin.setRawMode(true);
    stdout.on("resize", onResize);
  }
  stdin.on("data", onInput).once("end", onEnd);
  try {
    for await (const piece of session.pieces()) {
      if ("exitCode" in piece) return piece.exitCode;
      if (piece.bytes.length > 0) await write(piece.stream, piece.bytes);
    }
    throw new Error("The session ended without an exit code.");
  } finally {
    signal.removeEventListener("abort", onAbort);
    stdin.off("data", onInput).off("end", onEnd);
    if (hasTerminal) {
      stdout.off("resize", onResize);
      stdin.setRawMode(false);
    }
    stdin.destroy(); // an open stdin would keep the process alive
    session.close();
  }
}

const terminalSizeOf = ({ columns, rows }: NodeJS.WriteStream): TerminalSize => ({ columns, rows });
