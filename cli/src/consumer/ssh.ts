import { spawn } from "node:child_process";
import { once } from "node:events";
import { fstatSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { Socket } from "node:net";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { connectSsh, type SshStreams } from "@dekuper/client/node/internal";
import { DekuperError, nodeTooOld } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import { quoted } from "../invocation.ts";
import { createProgress } from "../output/progress.ts";
import { Terminal } from "../output/terminal.ts";
import type { Handler } from "../run.ts";
import { findRun } from "../running/find-run.ts";
import { runIn } from "./session-streams.ts";
import { reachWorker, type Worker } from "./worker.ts";

const entry = fileURLToPath(new URL("../../bin/dekuper.mjs", import.meta.url));
const SERVER = ["/dekuper/bin/agent", "sshd"];
/** Variables that choose the account and the market. An editor starts ssh without those of the user's shell. */
const KEPT_VARIABLES = ["DEKUPER_STATE", "XDG_CONFIG_HOME"];

/** `dekuper ssh-proxy [WORKER.]RUN.dekuper` */
export const proxy: Handler = async (context, [host = ""]) => {
  const [run = "", worker = "0"] = host
    .replace(/\.dekuper$/, "")
    .split(".")
    .reverse();
  await context.session(); // one that the copy below opened would never be closed
  // The terminal belongs to ssh.
  const silent: CommandContext = Object.assign(Object.create(context), {
    progress: createProgress(new Terminal(context.out.streams, true)),
  });
  const reached = await reachWorker(silent, run, worker);
  const direct = await joinDirectly(context, reached);
  if (direct !== undefined) {
    await direct.ended;
    return { json: {}, print: () => undefined };
  }
  context.signal.throwIfAborted();
  // This way exists at every node, and says why if the worker cannot be reached at all.
  const answer = await runIn(silent, reached, SERVER);
  // The server itself never fails, but an older agent does not know the word.
  if (answer.exitCode === 1) throw nodeTooOld("serve ssh");
  return answer;
};

/** Returns undefined if the direct way does not work. */
async function joinDirectly({ out, signal }: CommandContext, { session, node, place }: Worker) {
  const stdin = fstatSync(0);
  const isCalledBySsh = out.streams === process && !out.json && (stdin.isFIFO() || stdin.isSocket());
  if (!isCalledBySsh) return undefined;
  const streams: SshStreams = {
    input: (options) => new Socket({ ...options, fd: 0, writable: false }),
    output: out.streams.stdout,
  };
  const way = await session.links.askWay(node, "ssh", place).catch(() => undefined);
  return way && connectSsh(way.host, way.access, streams, signal).catch(() => undefined);
}

/** `dekuper ssh-config` */
export const configure: Handler = async (context) => {
  const folder = join(context.env.HOME ?? homedir(), ".ssh");
  const [own, theirs] = [join(folder, "dekuper.conf"), join(folder, "config")];
  const lines = settingsOf(context).map((setting) => `  ${setting}`);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await writeFile(own, ["# Written by `dekuper ssh-config`.", "Host *.dekuper", ...lines, ""].join("\n"), {
    mode: 0o600,
  });
  const before = await readFile(theirs, "utf8").catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return "";
  });
  // Below a `Host` line, it would hold for that host only.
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

/** `dekuper cp FROM TO` */
export const copy: Handler<{ worker?: string }> = async (context, [from = "", to = ""], { worker = "0" }) => {
  const [source, target] = [from, to].map((place) => /^([\w-]{2,}):(.*)$/s.exec(place));
  const [, name, path] = source ?? target ?? [];
  if (name === undefined || (source && target) || !/^\d+$/.test(worker))
    throw new DekuperError("USAGE", "Exactly one side must be in a run, such as NAME:/output/model.pt.", {
      hint: "Write ./ before a local path that has a colon. --worker takes a number.",
    });
  const { taskId } = await findRun(await context.session(), name);
  const remote = `${worker}.${taskId.slice(0, 34)}.dekuper:${path}`;
  const sides = source ? [remote, resolve(to)] : [resolve(from), remote];
  const options = settingsOf(context).flatMap((setting) => ["-o", setting]);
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

/** On both ways, the proxy has checked the other end and encrypts before ssh begins. So the server's own key is a new one each time. */
function settingsOf({ env, options }: CommandContext): string[] {
  const variables = KEPT_VARIABLES.flatMap((name) => (env[name] ? `${name}=${resolve(env[name])}` : []));
  const given = (["network", "key"] as const).flatMap((name) => {
    const value = options[name];
    return value === undefined ? [] : [`--${name}`, /[./]/.test(value) ? resolve(value) : value];
  });
  const words = [...(variables.length > 0 ? ["env", ...variables] : []), process.execPath, entry, ...given];
  return [
    `ProxyCommand ${words.map(quoted).join(" ").replaceAll("%", "%%")} ssh-proxy '%h'`,
    "StrictHostKeyChecking no",
    "UserKnownHostsFile /dev/null",
    "LogLevel ERROR",
    // With AES in the processor, the default takes several times as long.
    "Ciphers aes128-gcm@openssh.com,aes256-gcm@openssh.com,aes128-ctr",
    // A provider can read all in its pods, and must not use the consumer's keys or screen.
    "ForwardAgent no",
    "ForwardX11 no",
  ];
}
