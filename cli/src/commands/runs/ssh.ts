/**
 * Lets ssh, scp and rsync reach a worker as `NAME.dekuper`. `dekuper ssh-config` installs `dekuper ssh-proxy` as ssh's
 * ProxyCommand, which connects ssh to the SSH server in the pod's agent. The proxy tries a direct connection first, and
 * falls back to an exec session.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { fstatSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { Socket } from "node:net";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { locateWorker } from "@dekuper/client/internal/runs";
import { recordedChoiceOf, trustOf } from "@dekuper/client/internal/trust";
import { connectSsh, type SshStreams } from "@dekuper/client/node/internal/peers";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { CLI_ENTRY_PATH } from "../../base/launcher.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { createProgress } from "../../output/progress.ts";
import { Terminal } from "../../output/terminal.ts";
import { findRun } from "../../runs/find-run.ts";
import { copyFromResult } from "./fetch-paths.ts";
import { execInWorker } from "./session-streams.ts";
import { readRank, type Worker, waitForWorker } from "./worker.ts";

const SSH_SERVER_COMMAND = ["/dekuper/bin/agent", "sshd"];
/**
 * Environment variables that select the account and market. They are written into the ProxyCommand, because editors start
 * ssh without the environment of the user's shell.
 */
const PROXY_COMMAND_ENV_VARS = ["DEKUPER_STATE", "XDG_CONFIG_HOME"];

/** `dekuper ssh-proxy [WORKER.]RUN.dekuper`: the ProxyCommand that connects ssh to a worker. */
export const proxy: Handler = async (context, [host = ""]) => {
  const [run = "", worker = "0"] = host
    .replace(/\.dekuper$/, "")
    .split(".")
    .reverse();
  // ssh gives the proxy its own stderr, where a program expects only the remote command's.
  context.out.isQuiet ||= context.out.streams.stderr.isTTY !== true;
  await context.session(); // open it here, because a session opened by the `silent` copy would never be closed
  // Suppress progress output, because ssh is using the terminal.
  const silent: CommandContext = Object.assign(Object.create(context), {
    progress: createProgress(new Terminal(context.out.streams, true)),
  });
  const reached = await waitForWorker(silent, run, worker);
  const direct = await tryDirectConnection(context, reached);
  if (direct !== undefined) {
    await direct.ended;
    return { json: {}, print: () => undefined };
  }
  context.signal.throwIfAborted();
  // Fall back to an exec session, whose error explains why a worker is unreachable.
  return execInWorker(silent, reached, SSH_SERVER_COMMAND);
};

/** Connects ssh to the worker without an exec session. Returns undefined if no direct connection can be made. */
async function tryDirectConnection({ out, signal }: CommandContext, { session, node, place }: Worker) {
  const stdin = fstatSync(0);
  const isCalledBySsh = out.streams === process && !out.json && (stdin.isFIFO() || stdin.isSocket());
  if (!isCalledBySsh) return undefined;
  const streams: SshStreams = {
    input: (options) => new Socket({ ...options, fd: 0, writable: false }),
    output: out.streams.stdout,
  };
  const route = await session.links.askWay(node, "ssh", place).catch(() => undefined);
  return route && connectSsh(route.host, route.access, streams, signal).catch(() => undefined);
}

/** `dekuper ssh-config`: writes `~/.ssh/dekuper.conf` and includes it from the user's ssh configuration. */
export const configure: Handler = async (context) => {
  const folder = join(context.env.HOME ?? homedir(), ".ssh");
  const [own, theirs] = [join(folder, "dekuper.conf"), join(folder, "config")];
  const lines = sshOptionsOf(context).map((setting) => `  ${setting}`);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await writeFile(own, ["# Written by `dekuper ssh-config`.", "Host *.dekuper", ...lines, ""].join("\n"), {
    mode: 0o600,
  });
  const before = await readFile(theirs, "utf8").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return "";
  });
  // Put the `Include` first: below a `Host` line, it would apply to that host only.
  const include = `Include "${own}"`;
  if (!before.split(/\r?\n/).includes(include))
    await writeFile(theirs, `${include}\n${before}`, { mode: 0o600 });
  return {
    json: { file: own, includedIn: theirs },
    print: (out) => {
      out.paragraph(
        `ssh, scp and rsync now reach a run as NAME.dekuper, and its worker 3 as 3.NAME.dekuper. rsync needs rsync in the image too. ${theirs} includes the settings.`,
      );
      out.next("ssh NAME.dekuper");
    },
  };
};

/** `dekuper cp FROM TO`: copies files into or out of a worker with scp, or out of an ended run's result. */
export const copy: Handler<{ worker?: string }> = async (context, [from = "", to = ""], { worker = "0" }) => {
  const [source, target] = [from, to].map((place) => /^([\w-]{2,}):(.*)$/s.exec(place));
  const [, name, path] = source ?? target ?? [];
  if (name === undefined || (source && target) || !/^\d+$/.test(worker))
    throw new DekuperError("USAGE", "Exactly one side must be in a run, such as NAME:/output/model.pt.", {
      hint: "Write ./ before a local path that has a colon. --worker takes a number.",
    });
  const session = await context.session();
  const run = await findRun(session, name);
  const { taskId } = run;
  if (!run.isActive && run.leases.length > 0) {
    if (target) throw new DekuperError("WRONG_STATE", "The run has ended, so nothing can be copied into it.");
    const rank = readRank(worker, await session.dekuper.read(run, context.signal).workerCount());
    const copied = await copyFromResult(context, { run, session }, { path: path ?? "", worker: rank, to });
    return { ...copied, json: { from, to, isCopied: true } };
  }
  if (target && run.isActive && run.leases.length > 0) {
    const workers = await session.dekuper.read(run, context.signal).workerCount();
    const { node } = locateWorker(run, readRank(worker, workers), workers);
    await trustOf(session).require(node, recordedChoiceOf(run));
  }
  const remote = `${worker}.${taskId.slice(0, 34)}.dekuper:${path}`;
  const sides = source ? [remote, resolve(to)] : [resolve(from), remote];
  const options = sshOptionsOf(context).flatMap((setting) => ["-o", setting]);
  context.progress.clear();
  const scp = spawn("scp", ["-r", "-p", "-s", "-F", "none", ...options, ...sides], {
    env: context.env,
    signal: context.signal,
    stdio: ["ignore", context.out.json ? "ignore" : "inherit", "inherit"],
  });
  const [code] = await once(scp, "close").catch((cause: NodeJS.ErrnoException) => {
    if (cause.code !== "ENOENT") throw cause;
    throw new DekuperError("PART_MISSING", "There is no scp on this machine.", {
      cause,
      hint: "Install OpenSSH's client.",
    });
  });
  return { json: { from, to, isCopied: code === 0 }, exitCode: code === 0 ? 0 : 1, print: () => undefined };
};

/**
 * Returns the ssh options for `*.dekuper` hosts. Host key checking is off, because the server makes a new key each time:
 * on either route, the proxy has authenticated the peer and encrypted the connection before ssh starts.
 */
function sshOptionsOf({ env, options }: CommandContext): string[] {
  const variables = PROXY_COMMAND_ENV_VARS.flatMap((name) =>
    env[name] ? `${name}=${resolve(env[name])}` : [],
  );
  const given = (["network", "key"] as const).flatMap((name) => {
    const value = options[name];
    return value === undefined ? [] : [`--${name}`, /[./]/.test(value) ? resolve(value) : value];
  });
  const words = [
    ...(variables.length > 0 ? ["env", ...variables] : []),
    process.execPath,
    CLI_ENTRY_PATH,
    ...given,
  ];
  return [
    `ProxyCommand ${words.map(shellQuote).join(" ").replaceAll("%", "%%")} ssh-proxy '%h'`,
    "StrictHostKeyChecking no",
    "UserKnownHostsFile /dev/null",
    "LogLevel ERROR",
    // On a CPU with AES instructions, ssh's default cipher is several times slower than these.
    "Ciphers aes128-gcm@openssh.com,aes256-gcm@openssh.com,aes128-ctr",
    // A provider can read everything in its pods, so it must not get access to the user's ssh agent or X display.
    "ForwardAgent no",
    "ForwardX11 no",
  ];
}
