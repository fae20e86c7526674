import type { AccountSigner } from "@dekuper/client/internal/account";
import { fetchSpec } from "@dekuper/client/internal/results";
import { locateWorker } from "@dekuper/client/internal/runs";
import { notebookPortOf, notebookTokenOf } from "@dekuper/client/internal/tasks";
import { poll } from "@dekuper/client/internal/time";
import { isDekuperError } from "@dekuper/protocol";
import Link from "next/link";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty } from "../../ui/page.tsx";
import { useAccess } from "../supervisor/supervision-provider.tsx";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./notebook.module.css";
import { registerNotebook } from "./open-notebooks.ts";
import { PortHttpClient } from "./port-http.ts";
import { IFRAME_SANDBOX, relayFrameRequests, workerPageOf } from "./serve-frame.ts";

const PORT_POLL_INTERVAL_MS = 1_000;

/** Embeds the JupyterLab that runs on the run's first worker. */
export function NotebookTab(shown: RunSectionProps) {
  const { run, view, spec } = shown;
  const access = useAccess(run);
  const port = spec && notebookPortOf(spec.command);
  const [attempt, setAttempt] = useState(0);
  if (run.state !== "running")
    return <Empty title="JupyterLab has ended">What you have saved is under Files.</Empty>;
  if (view.status === undefined) return <Empty title="Connecting">The provider has not answered yet.</Empty>;
  if (view.status.phase !== "running" || access === undefined || port === undefined)
    return <Empty title="No JupyterLab now">It opens here while the run's command runs.</Empty>;
  // A restarted worker has a new Jupyter server, so the frame must be remounted.
  const key = `${run.taskId} ${view.status.attempt} ${attempt}`;
  return (
    <Notebook key={key} {...shown} access={access} port={port} onRetry={() => setAttempt(attempt + 1)} />
  );
}

function Notebook({
  run,
  view,
  access,
  port,
  onRetry,
}: RunSectionProps & { access: AccountSigner; port: number; onRetry: () => void }) {
  const frame = useRef<HTMLIFrameElement>(null);
  const [state, setState] = useState<"waiting" | "open" | Error>("waiting");
  const open = useEffectEvent(async (signal: AbortSignal): Promise<void> => {
    const { node, rank, ...job } = locateWorker(run, 0, view.status?.workers.length ?? 1);
    const dial = () => access.links.dial(node, { ...job, rank, port }, signal);
    const listens = () =>
      dial().then(
        (session) => {
          session.close();
          return true;
        },
        (error: unknown) => (isDekuperError(error) && error.retryable ? false : Promise.reject(error)),
      );
    await poll(listens, { everyMs: PORT_POLL_INTERVAL_MS, signal });
    // Get the token from the node's spec, since the local run record has no secrets.
    const spec = await fetchSpec({ ...access, lease: { node, ...job }, order: run.order, signal });
    const token = spec?.env.JUPYTER_TOKEN ?? notebookTokenOf(access.key, run.name);
    signal.throwIfAborted();
    const http = new PortHttpClient(dial, [
      ["host", `localhost:${port}`],
      ["authorization", `token ${token}`],
    ]);
    signal.addEventListener("abort", () => http.close());
    const element = frame.current as HTMLIFrameElement;
    relayFrameRequests(element, http, signal);
    registerNotebook(run.id, () => workerPageOf(element), signal);
    setState("open");
  });
  useEffect(() => {
    const closed = new AbortController();
    open(closed.signal).catch((error: Error) => closed.signal.aborted || setState(error));
    return () => closed.abort();
  }, []);
  return (
    <div className="stack">
      {state === "waiting" && (
        <Empty
          title="Waiting for JupyterLab"
          action={<Link href={`/runs/${run.id}?tab=log`}>Show the log</Link>}
        >
          The run installs its packages first.
        </Empty>
      )}
      {state instanceof Error && <ErrorNotice error={state} onRetry={onRetry} />}
      <iframe
        ref={frame}
        className={styles.frame}
        title="JupyterLab"
        sandbox={IFRAME_SANDBOX}
        hidden={state !== "open"}
        src={state === "open" ? "/port.html#/lab" : undefined}
      />
      {state === "open" && (
        <div className="row">
          <Button size="small" onClick={() => void frame.current?.requestFullscreen()}>
            Full screen
          </Button>
          <Button size="small" onClick={onRetry}>
            Reload
          </Button>
          <p className="muted">
            The provider serves this frame. Your changes are saved as you work, and come back under Files. You
            pay until you stop the run.
          </p>
        </div>
      )}
    </div>
  );
}
