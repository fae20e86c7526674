/** `dekuper shell --gpu H100`: rents a machine, uploads the project and opens a shell. Leaving the shell ends the run. */

import { posix } from "node:path";
import { describeStop } from "@dekuper/client/internal/runs";
import { SHELL_TASK } from "@dekuper/client/internal/tasks";
import { DekuperError, type EndReason, isDekuperError, shellQuote } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import {
  FOREGROUND_RETRY_TIMEOUT_MS,
  superviseInForeground,
  withBackgroundRetry,
} from "../../runs/background.ts";
import { displayPath } from "../../runs/find-run.ts";
import { launchAttended } from "../../runs/launch-attended.ts";
import { explainRunExistsError, launchPrompts } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { projectAt, taskForCommand } from "../../task/find-task.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import type { TaskFlags } from "../../task/task-flags.ts";
import { waitForRunEnd } from "./forward.ts";
import { execInWorker } from "./session-streams.ts";
import { waitForWorker } from "./worker.ts";

/** A silent provider must not delay the stop of a shell that the user has left. */
const STATUS_TIMEOUT_MS = 2_000;

export async function newShell(
  context: CommandContext,
  command: readonly string[],
  flags: TaskFlags & { readonly to?: string | undefined; readonly wait?: boolean | undefined },
): Promise<CommandResult> {
  const { out, progress } = context;
  const here = process.cwd();
  const found = await taskForCommand(
    command.length > 0 ? command : ["bash"],
    { ...flags, name: "shell" },
    here,
  );
  const file = found.file && { ...found.file, command: SHELL_TASK.command };
  const overrides = { duration: flags.duration ?? SHELL_TASK.duration };
  const task = await taskOptionsOf(context, { ...found, ...(file && { file }) }, { overrides });
  const commandText =
    command.length > 0 ? command.map(shellQuote).join(" ") : "your shell, until you leave it";
  const inferred = { hasFile: false, warnings: [], ...task.file?.inferred, commandText };
  const session = await context.session();
  const questions = launchPrompts(context, session, { new: true }, new Reporter(context));
  const started = await launchAttended(context, (onSubmitted) =>
    session.dekuper.run(found.path, {
      ...questions,
      confirm: async (proposal) => questions.confirm?.({ ...proposal, unused: undefined }), // omit the hint about --resume
      ...task,
      file: task.file && { ...task.file, inferred },
      to: flags.to,
      wait: flags.wait,
      onSubmitted,
    }),
  ).catch((error: unknown) => Promise.reject(explainRunExistsError(session, error)));
  const { id, local } = await started.overview();
  const name = id.slice(0, 10);
  const runs = [started];
  return superviseInForeground(context, { runs, name: async () => name, stopsOnExit: true }, async () => {
    let ended: EndReason | undefined;
    const open = async (): Promise<CommandResult> => {
      const worker = await waitForWorker(context, id, "0");
      progress.step("setting up", `dekuper logs ${name} -f shows that`);
      const waiting = await worker.session.links.shell(
        worker.node,
        { ...worker.place, command: ["sh", "-c", SHELL_TASK.awaitSetup] },
        context.signal,
      );
      let exitCode: number | undefined;
      for await (const piece of waiting.pieces()) if ("exitCode" in piece) exitCode = piece.exitCode;
      waiting.close();
      if (exitCode !== 0) throw new DekuperError("WRONG_STATE", "The run has ended.");
      const folder = shellQuote(posix.join("/input", projectAt(here).folder ?? ""));
      const start = `${SHELL_TASK.takeVariables}; cd ${folder} && ${command.length > 0 ? 'exec "$@"' : SHELL_TASK.shell}`;
      const words = command.length === 1 && /\s/.test(command[0] ?? "") ? ["sh", "-c", ...command] : command;
      const closed = new AbortController();
      const { rank: _, ...lease } = worker.place;
      // The terminal is raw, so the warning needs carriage returns of its own.
      const watched = waitForRunEnd(
        worker.session,
        { node: worker.node, ...lease },
        closed.signal,
        (message) => process.stderr.write(`\r\ndekuper: ${message}\r\n`),
      );
      try {
        return await execInWorker(context, worker, ["sh", "-c", start, "sh", ...words]);
      } finally {
        closed.abort();
        await watched;
        const signal = AbortSignal.any([context.signal, AbortSignal.timeout(STATUS_TIMEOUT_MS)]);
        ended = (await worker.session.links.ask(worker.node, "status", lease, signal).catch(() => undefined))
          ?.ended;
      }
    };
    const answer = await open().catch((cause: unknown) => {
      if (!isDekuperError(cause) || context.signal.aborted) throw cause;
      const hint = `\`dekuper logs ${name}\` shows why. If the machine still runs, \`dekuper shell ${name}\` opens it, and \`dekuper stop ${name}\` ends it.`;
      throw new DekuperError(cause.code, `The shell is not open. ${cause.message}`, { hint, cause });
    });
    // A stop of our own would hide from the run's record that the provider has released it.
    const isReleased = ended?.reason === "unattended";
    if (!isReleased) {
      progress.step("ending the run and saving its files");
      const own = session.dekuper.handle(started.id, { by: "command" });
      await withBackgroundRetry(context, [own], () => own.stop({ patienceMs: FOREGROUND_RETRY_TIMEOUT_MS }));
    }
    progress.clear();
    const fate = isReleased ? describeStop(ended) : "The machine is returned.";
    out.note(`${fate} What you have saved comes to ${displayPath(local?.folder ?? ".")}.`);
    return answer;
  });
}
