import "@xterm/xterm/css/xterm.css";
import type { PeerConnections } from "@dekuper/client/internal/peers";
import { locateWorker, type NodeLeaseRef } from "@dekuper/client/internal/runs";
import { interactiveKindOf, SHELL_TASK } from "@dekuper/client/internal/tasks";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { useEffect, useRef, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Choices } from "../../ui/choices.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { describeError } from "../../ui/describe-error.ts";
import { Empty } from "../../ui/page.tsx";
import type { RunSectionProps } from "../watch/run-view.ts";
import styles from "./log.module.css";
import { WorkerSelect } from "./worker-select.tsx";

const { awaitSetup, takeVariables, shell } = SHELL_TASK;
/** The command for an interactive shell run. It waits for the setup, so that the installed packages are available. */
const SHELL_AFTER_SETUP_COMMAND = [
  "sh",
  "-c",
  `echo "Waiting for the setup. The log shows it."; ${awaitSetup}; ${takeVariables}; ${shell}`,
];

/** The terminals have fixed names, so that any browser with the key finds them again. */
const TERMINALS = { "app-1": "Shell 1", "app-2": "Shell 2", "app-3": "Shell 3" } as const;

/** The Shell tab: persistent terminals in the worker that the user selects. `links` must use the key that ordered the run. */
export function ShellTab({
  run,
  view: { status },
  spec,
  links,
}: RunSectionProps & { links: PeerConnections }) {
  const [rank = 0, setRank] = useState<number>();
  const [name, setName] = useState<keyof typeof TERMINALS>("app-1");
  const [openings, setOpenings] = useState(0);
  if (run.state === "running" && status === undefined)
    return <Empty title="Connecting">The provider has not answered yet.</Empty>;
  if (run.state !== "running" || (status?.phase !== "running" && status?.keepsUntil === undefined))
    return <Empty title="No shell available">You can open a shell while the command is running.</Empty>;
  const worker = locateWorker(run, rank, status.workers.length);
  return (
    <div className="stack">
      <div className="row">
        <Choices label="Terminal" options={TERMINALS} value={name} onChange={setName} />
        <WorkerSelect count={status.workers.length} rank={rank} onChoose={setRank} />
      </div>
      <Shell
        key={[worker.taskId, rank, name, openings].join()}
        {...worker}
        links={links}
        name={name}
        awaitsSetup={spec !== undefined && interactiveKindOf(spec.command) === "shell"}
        onReopen={() => setOpenings(openings + 1)}
      />
      <p className="muted">
        Shift+Tab leaves the shell. For a port, such as TensorBoard's, use the command, with the key that this
        browser has:
      </p>
      <Snippet text={`dekuper forward ${run.taskId.slice(0, 10)} 6006`} />
    </div>
  );
}

interface ShellProps extends NodeLeaseRef {
  readonly links: PeerConnections;
  readonly rank: number;
  readonly name: string;
  readonly awaitsSetup: boolean;
  onReopen(): void;
}

type ShellState = "connecting" | "persistent" | "ended" | "disconnected";

function Shell({ links, node, taskId, index, job, rank, name, awaitsSetup, onReopen }: ShellProps) {
  const box = useRef<HTMLDivElement>(null);
  const [state, setState] = useState<ShellState>("connecting");
  useEffect(() => {
    const parent = box.current as HTMLElement;
    const fontFamily = getComputedStyle(parent).getPropertyValue("--font-mono");
    const terminal = new Terminal({
      fontFamily,
      fontSize: 13,
      minimumContrastRatio: 4.5,
      linkHandler: { activate: () => undefined },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(parent);
    terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === "Tab" && shiftKey));
    fit.fit();
    const resized = new ResizeObserver(() => parent.clientWidth > 0 && fit.fit());
    resized.observe(parent);
    const closed = new AbortController();
    const say = (words: string) => closed.signal.aborted || terminal.writeln(`\r\n[${words}]`);
    const talk = async () => {
      const size = () => ({ columns: terminal.cols, rows: terminal.rows });
      const request = {
        taskId,
        index,
        job,
        rank,
        attach: name,
        command: awaitsSetup ? SHELL_AFTER_SETUP_COMMAND : [],
        terminal: { ...size(), type: "xterm-256color" },
      };
      const session = await links.shell(node, request, closed.signal, (isCut) =>
        say(isCut ? "The connection broke. Trying again." : "Connected again."),
      );
      closed.signal.addEventListener("abort", () => session.close());
      const show = (bytes: Uint8Array) => new Promise<void>((shown) => terminal.write(bytes, shown));
      // Write errors can be ignored, because the read loop reports a broken session.
      const resize = (rows = terminal.rows) => session.resize({ ...size(), rows }).catch(() => undefined);
      terminal.onData((text) => session.write(new TextEncoder().encode(text)).catch(() => undefined));
      terminal.onResize(() => resize());
      terminal.focus();
      session.onScrollback = async (bytes) => {
        if (bytes.length > 0) {
          // Two changes of size make a full-screen program redraw.
          void resize(terminal.rows + 1);
          // Old output may contain queries, such as for the cursor's position, whose answers would be typed into the shell.
          terminal.options.disableStdin = true;
          await show(bytes);
          terminal.options.disableStdin = false;
          void resize();
        }
        setState("persistent");
      };
      for await (const piece of session.pieces()) {
        if ("exitCode" in piece) say(`The shell has ended with code ${piece.exitCode}.`);
        else if (piece.bytes.length > 0) await show(piece.bytes);
      }
      setState("ended");
    };
    talk().catch((error: unknown) => {
      say(describeError(error).message);
      if (!closed.signal.aborted) setState("disconnected");
    });
    return () => {
      closed.abort();
      resized.disconnect();
      terminal.dispose();
    };
  }, [links, node, taskId, index, job, rank, name, awaitsSetup]);
  return (
    <>
      <section className={styles.terminal} aria-label="Shell">
        <div ref={box} className={styles.tall} />
      </section>
      {state === "persistent" && (
        <p className="muted">This shell and its jobs keep running when you leave the page.</p>
      )}
      {(state === "ended" || state === "disconnected") && (
        <div>
          <Button onClick={onReopen}>{state === "ended" ? "New shell" : "Reconnect"}</Button>
        </div>
      )}
    </>
  );
}
