import "@xterm/xterm/css/xterm.css";
import { interactiveKindOf, locateWorker, type NodeLeaseRef, SHELL_TASK } from "@dekuper/client/internal";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { useEffect, useRef, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { describeError } from "../../ui/describe-error.ts";
import { Empty } from "../../ui/page.tsx";
import { usePeerConnections } from "../peers/links-provider.tsx";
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

/** The Shell tab: an interactive terminal in the worker that the user selects. */
export function ShellTab({ run, view: { status }, spec }: RunSectionProps) {
  const [rank = 0, setRank] = useState<number>();
  const [session, setSession] = useState(0);
  if (run.state !== "running" || (status?.phase !== "running" && status?.keepsUntil === undefined))
    return <Empty title="No shell now">There is one while the command runs.</Empty>;
  return (
    <div className="stack">
      <Shell
        key={session}
        {...locateWorker(run, rank, status.workers.length)}
        awaitsSetup={spec !== undefined && interactiveKindOf(spec.command) === "shell"}
      />
      <div className="row">
        <WorkerSelect count={status.workers.length} rank={rank} onChoose={setRank} />
        <Button size="small" onClick={() => setSession(session + 1)}>
          New shell
        </Button>
        <p className="muted">
          Shift and Tab leave the shell. For a port, such as TensorBoard's, use the command, with the key that
          this browser has:
        </p>
      </div>
      <Snippet text={`dekuper forward ${run.taskId.slice(0, 10)} 6006`} />
    </div>
  );
}

function Shell({
  node,
  taskId,
  index,
  rank,
  awaitsSetup,
}: NodeLeaseRef & { rank: number; awaitsSetup: boolean }) {
  const links = usePeerConnections();
  const box = useRef<HTMLDivElement>(null);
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
        rank,
        command: awaitsSetup ? SHELL_AFTER_SETUP_COMMAND : [],
        terminal: { ...size(), type: "xterm-256color" },
      };
      const session = await links.shell(node, request, closed.signal, (isCut) =>
        say(isCut ? "The connection broke. Trying again." : "Connected again."),
      );
      closed.signal.addEventListener("abort", () => session.close());
      // Write errors can be ignored, because the read loop reports a broken session.
      terminal.onData((text) => session.write(new TextEncoder().encode(text)).catch(() => undefined));
      terminal.onResize(() => session.resize(size()).catch(() => undefined));
      terminal.focus();
      for await (const piece of session.pieces()) {
        if ("exitCode" in piece) say(`The shell has ended with code ${piece.exitCode}.`);
        else if (piece.bytes.length > 0)
          await new Promise<void>((shown) => terminal.write(piece.bytes, shown));
      }
    };
    talk().catch((error: unknown) => say(describeError(error).message));
    return () => {
      closed.abort();
      resized.disconnect();
      terminal.dispose();
    };
  }, [links, node, taskId, index, rank, awaitsSetup]);
  return (
    <section className={styles.terminal} aria-label="Shell">
      <div ref={box} className={styles.tall} />
    </section>
  );
}
