import { createHmac } from "node:crypto";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { placeOf, poll, type RunOverview, resourcesFor } from "@dekuper/client";
import { forwardPort, originOf, readTaskFile } from "@dekuper/client/node";
import { DekuperError, isDekuperError, parseGpu, parseTaskFile, type TaskFile } from "@dekuper/protocol";
import type { CommandContext } from "../context.ts";
import type { Handler } from "../run.ts";
import { detach } from "../running/background.ts";
import { handleOf } from "../running/find-run.ts";
import { inFlags, questionsOf } from "../running/questions.ts";
import { Reporter } from "../running/reporter.ts";
import { type NamedTask, type TaskFlags, taskOptionsOf } from "../running/task-flags.ts";
import { sessionFor } from "../session.ts";
import { untilOver } from "./forward.ts";
import { changed, newTask, PROJECT, textOf } from "./script.ts";
import { installationOf, withPackages } from "./script-packages.ts";

interface Options extends TaskFlags {
  readonly gpu?: string;
  readonly port?: string;
  readonly to?: string;
}

const FILE = "notebook.task.yaml";
const PORT = 8888;
const COMMAND = `jupyter lab --ip 127.0.0.1 --port ${PORT} --no-browser --allow-root --notebook-dir /input`;

/** `dekuper notebook` */
export const notebook: Handler<Options> = async (context, _args, options) => {
  const { out, progress } = context;
  const localPort = Number(options.port ?? PORT);
  if (!Number.isInteger(localPort) || localPort < 0 || localPort > 65_535)
    throw new DekuperError("USAGE", `--port: got ${options.port}, expected a number such as 8888.`);
  const wanted = await taskFor(context, options.gpu);
  const { project = "" } = originOf(FILE);
  const { name } = wanted.file ?? (await readTaskFile(FILE));
  const running = (await (await context.dekuper()).list()).find(
    (run) =>
      run.state === "running" && run.isActive && run.name === name && run.record?.origin.project === project,
  );
  const session = running ? sessionFor(await context.session(), running.consumer) : await context.session();
  // Other users of this machine can reach the port. The token is the same each time, so that the command can connect again.
  const token = createHmac("sha256", session.key.reveal())
    .update(`dekuper notebook ${project}`)
    .digest("hex");
  const run =
    running ??
    (await start(context, wanted, { ...options, env: [...(options.env ?? []), `JUPYTER_TOKEN=${token}`] }));
  const handle = await handleOf(session, run);
  if (running !== undefined)
    out.note(`${handle} is running already, with the settings and files of its start.`);

  const { node, rank, ...lease } = placeOf(run, 0, run.leases.length);
  const ended = new AbortController();
  const signal = AbortSignal.any([context.signal, ended.signal]);
  const way = {
    links: session.links,
    node,
    lease,
    rank,
    port: PORT,
    signal,
    onState: () => undefined,
  };
  const forwarded = await forwardPort({ ...way, localPort }).catch((error: unknown) => {
    if (!isDekuperError(error, "PORT_TAKEN") || options.port !== undefined) throw error;
    return forwardPort({ ...way, localPort: 0 });
  });
  const over = Promise.race([untilOver(session, { node, ...lease }, signal), forwarded.ended])
    .catch((error: unknown) => {
      if (!isDekuperError(error, "WRONG_STATE")) throw error;
    })
    .finally(() => ended.abort());
  progress.step("waiting for JupyterLab", `dekuper logs ${handle} shows the setup`);
  const url = `http://127.0.0.1:${forwarded.localPort}/lab?token=${token}`;
  const folder = run.record?.folder;
  const isOpen = await Promise.race([answers(forwarded.localPort, signal), over]);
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

/** Returns true once JupyterLab answers, and false at the signal. The port lets a request wait until then. */
async function answers(port: number, signal: AbortSignal): Promise<boolean> {
  const look = async (): Promise<boolean> => {
    const answer = await fetch(`http://127.0.0.1:${port}/api`, { signal }).catch(() => undefined);
    await answer?.body?.cancel();
    return answer !== undefined;
  };
  return poll(look, { everyMs: 1_000, signal }).then(Boolean, () => false);
}

async function start(context: CommandContext, wanted: NamedTask, flags: Options): Promise<RunOverview> {
  const session = await context.session();
  const run = await session.dekuper
    .run(wanted.path, {
      ...questionsOf(context, session, { new: true }, new Reporter(context)),
      ...(await taskOptionsOf({ env: context.env, options: { ...context.options, ...flags } }, wanted)),
      to: flags.to,
    })
    .catch((error: unknown) => Promise.reject(inFlags(session, error)));
  if (wanted.text !== undefined) {
    await writeFile(FILE, wanted.text);
    context.progress.clear();
    context.out.note(`Saved ${FILE}. Edit it to change the notebook's machine.`);
  }
  await detach(context, [run]);
  return run.overview();
}

/** Returns the folder's task file for notebooks, or a new one. */
async function taskFor(context: CommandContext, gpu: string | undefined): Promise<NamedTask> {
  const wish = parseGpu(gpu ?? 1);
  const beside = await readdir(".");
  if (beside.includes(FILE)) {
    const before = await readFile(FILE, "utf8");
    const saved: TaskFile = parseTaskFile(before, FILE);
    return gpu === undefined || gpu === String(saved.resources.gpu)
      ? { path: FILE }
      : changed(FILE, before, saved, { gpu });
  }
  const nodes = await (await context.session()).market.nodes();
  const resources = {
    ...resourcesFor(
      wish,
      nodes.flatMap(({ offer }) => offer?.machines ?? []),
    ),
    duration: "2h",
  };
  const inputs = PROJECT.some((mark) => beside.includes(mark))
    ? ["."]
    : beside.filter((name) => /\.(py|ipynb)$/.test(name));
  const installation = withPackages(await installationOf(".", beside), "jupyterlab");
  const document = newTask(
    { name: "notebook", script: "", template: "pytorch", command: COMMAND, inputs },
    resources,
    installation,
  );
  document.commentBefore = " Settings for `dekuper notebook`.";
  const text = textOf(document, { gpu: gpu ?? "1" });
  return { path: FILE, text, file: parseTaskFile(text, FILE) };
}
