import { inferTask, type RunOverview } from "@dekuper/client";
import { locateWorker } from "@dekuper/client/internal/runs";
import { NOTEBOOK_TASK, notebookTokenOf } from "@dekuper/client/internal/tasks";
import { poll } from "@dekuper/client/internal/time";
import { forwardPort } from "@dekuper/client/node/internal/peers";
import { originOf } from "@dekuper/client/node/internal/storage";
import { projectRootOf } from "@dekuper/client/node/internal/tasks";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { sessionForConsumer } from "../../context/session.ts";
import { unambiguousRunName } from "../../runs/find-run.ts";
import { launchAttended } from "../../runs/launch-attended.ts";
import { explainRunExistsError, launchPrompts } from "../../runs/questions.ts";
import { Reporter } from "../../runs/reporter.ts";
import { projectAt } from "../../task/find-task.ts";
import { readGeneratedTaskFile, renderGeneratedTaskFile, saveTask } from "../../task/generated-file.ts";
import { taskOptionsOf } from "../../task/launch-options.ts";
import type { ResolvedTask, TaskFlags } from "../../task/task-flags.ts";
import { waitForRunEnd } from "./forward.ts";

interface Options extends TaskFlags {
  readonly port?: string;
  readonly to?: string;
  readonly wait?: boolean;
}

const NOTEBOOK_TASK_FILE = "notebook.task.yaml";
const { port: PORT } = NOTEBOOK_TASK;

/** `dekuper notebook`: launches JupyterLab or reconnects to it, and forwards its port to this machine. */
export const notebook: Handler<Options> = async (context, _args, options) => {
  const { out, progress } = context;
  const localPort = Number(options.port ?? PORT);
  if (!Number.isInteger(localPort) || localPort < 0 || localPort > 65_535)
    throw new DekuperError("USAGE", `--port: got ${options.port}, expected a number such as 8888.`);
  const wanted = await resolveNotebookTask(options.gpu);
  const { project = "" } = originOf(NOTEBOOK_TASK_FILE);
  const { name } = wanted.file;
  const running = (await (await context.dekuper()).listSelected({})).find(
    (run) =>
      run.state === "running" && run.isActive && run.name === name && run.local?.origin.project === project,
  );
  const session = running
    ? sessionForConsumer(await context.session(), running.consumer)
    : await context.session();
  const token = notebookTokenOf(session.key, project);
  const run =
    running ??
    (await launchNotebook(context, wanted, {
      ...options,
      env: [...(options.env ?? []), `JUPYTER_TOKEN=${token}`],
    }));
  const handle = await unambiguousRunName(session, run);
  if (running !== undefined)
    out.note(`${handle} is running already, with the settings and files of its start.`);

  const { node, rank, ...lease } = locateWorker(run, 0, run.leases.length);
  const ended = new AbortController();
  const signal = AbortSignal.any([context.signal, ended.signal]);
  const route = {
    links: session.links,
    node,
    lease,
    rank,
    port: PORT,
    signal,
    onState: () => undefined,
  };
  const forwarded = await forwardPort({ ...route, localPort }).catch((error: unknown) => {
    if (!isDekuperError(error, "PORT_TAKEN") || options.port !== undefined) throw error;
    return forwardPort({ ...route, localPort: 0 });
  });
  const over = Promise.race([
    waitForRunEnd(session, { node, ...lease }, signal, (message) => out.warn(message)),
    forwarded.ended,
  ])
    .catch((error: unknown) => {
      if (!isDekuperError(error, "WRONG_STATE")) throw error;
    })
    .finally(() => ended.abort());
  progress.step("waiting for JupyterLab", `dekuper logs ${handle} shows the setup`);
  const url = `http://127.0.0.1:${forwarded.localPort}/lab?token=${token}`;
  const folder = run.local?.folder;
  const isOpen = await Promise.race([waitForJupyter(forwarded.localPort, signal), over]);
  progress.clear();
  if (isOpen) {
    out.event("notebook", { url });
    if (!out.json) out.line(url);
    out.note(
      `What you save comes back to ${folder}. You pay until \`${out.typed(`dekuper stop ${handle}`)}\`, or the time limit.`,
    );
  }
  await over;
  if (!isOpen && !context.signal.aborted)
    throw new DekuperError("WRONG_STATE", "The run has ended before JupyterLab answered.", {
      hint: `\`dekuper logs ${handle}\` shows why.`,
    });
  return {
    json: { taskId: run.taskId, name, url, folder },
    print: () => {
      out.note(context.signal.aborted ? `\n${handle} keeps running.` : "The run has ended.");
      if (context.signal.aborted) out.next("dekuper notebook", `dekuper stop ${handle}`);
    },
  };
};

/**
 * Returns true once JupyterLab responds, or false if the signal aborts. The forwarded port holds each request until the
 * server is listening.
 */
async function waitForJupyter(port: number, signal: AbortSignal): Promise<boolean> {
  const look = async (): Promise<boolean> => {
    const answer = await fetch(`http://127.0.0.1:${port}/api`, { signal }).catch(() => undefined);
    await answer?.body?.cancel();
    return answer !== undefined;
  };
  return poll(look, { everyMs: 1_000, signal }).then(Boolean, () => false);
}

async function launchNotebook(
  context: CommandContext,
  wanted: ResolvedTask,
  flags: Options,
): Promise<RunOverview> {
  const session = await context.session();
  const options = {
    ...launchPrompts(context, session, { new: true }, new Reporter(context)),
    ...(await taskOptionsOf(context, wanted, { overrides: flags })),
    to: flags.to,
    wait: flags.wait,
  };
  const run = await launchAttended(context, async (onSubmitted) => {
    const started = await session.dekuper.run(wanted.path, { ...options, onSubmitted });
    context.progress.clear();
    await saveTask(wanted, (line) => context.out.note(line));
    return started;
  }).catch((error: unknown) => Promise.reject(explainRunExistsError(session, error)));
  return run.overview();
}

/** Returns the task in `notebook.task.yaml` if the user has edited that file. Otherwise generates a task for the project. */
async function resolveNotebookTask(
  gpu: string | undefined,
): Promise<ResolvedTask & Required<Pick<ResolvedTask, "file">>> {
  const saved = await readGeneratedTaskFile(NOTEBOOK_TASK_FILE);
  if (saved?.isEdited) return { path: NOTEBOOK_TASK_FILE, file: saved.file };
  const here = process.cwd();
  const { root, ...place } = projectAt(here);
  const { file: made } = await inferTask({
    ...place,
    command: NOTEBOOK_TASK.command.split(" "),
    name: "notebook",
    taskFolder: place.folder,
    gpu: gpu ?? saved?.file.resources.gpu?.toString() ?? "1",
    extra: NOTEBOOK_TASK.packages,
  });
  const loose = async () =>
    (await place.files.list("")).flatMap((from) => (/\.(py|ipynb)$/.test(from) ? { from } : []));
  const file = {
    ...made,
    ...(projectRootOf(here) === undefined && { inputs: await loose() }),
    resources: { ...made.resources, duration: NOTEBOOK_TASK.duration },
    inferred: { warnings: made.inferred?.warnings ?? [], hasFile: true },
  };
  const text = renderGeneratedTaskFile(file, "dekuper notebook");
  return {
    path: NOTEBOOK_TASK_FILE,
    file,
    inference: { root },
    ...(text !== saved?.text && { text, isNew: saved === undefined }),
  };
}
