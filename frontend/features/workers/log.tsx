import { MAX_FOLLOWED_LOGS } from "@dekuper/client/internal/runs";
import Anser from "anser";
import { useDeferredValue, useEffect, useMemo, useRef, useState } from "react";
import { VList, type VListHandle } from "virtua";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { SearchField } from "../../ui/field.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { type LogLine, withoutColours } from "../watch/log-buffer.ts";
import { isInstalling, type RunView } from "../watch/run-view.ts";
import styles from "./log.module.css";
import { WorkerSelect } from "./worker-select.tsx";

interface LogProps {
  readonly view: RunView;
  /** The rank of the worker whose log to show, or undefined for all workers. */
  readonly rank: number | undefined;
}

/** The log scrolls automatically while the view is within this many pixels of the end. */
const AUTO_SCROLL_THRESHOLD_PX = 40;

function useLines({ view: { log }, rank }: LogProps): readonly LogLine[] {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the book changes in place
  return useMemo(() => log.lines(rank), [log, log.version, rank]);
}

const showsMultipleWorkers = ({ view, rank }: LogProps): boolean =>
  rank === undefined && (view.status?.workers.length ?? 1) > 1;

/** A virtualized log view. It follows new output until the user scrolls up, or jumps to the line index `found` if given. */
export function Log({ found, ...props }: LogProps & { found?: number | undefined }) {
  const lines = useLines(props);
  const list = useRef<VListHandle>(null);
  const scroll = useRef({ offset: 0, follows: true });
  useEffect(() => {
    scroll.current.follows = found === undefined;
    if (found !== undefined) list.current?.scrollToIndex(found, { align: "center" });
  }, [found]);
  useEffect(() => {
    if (found === undefined && scroll.current.follows)
      list.current?.scrollToIndex(lines.length - 1, { align: "end" });
  }, [lines, found]);
  const onScroll = (offset: number) => {
    const { scrollSize = 0, viewportSize = 0 } = list.current ?? {};
    const isAtEnd = scrollSize - offset - viewportSize < AUTO_SCROLL_THRESHOLD_PX;
    scroll.current = {
      offset,
      follows: isAtEnd || (scroll.current.follows && offset >= scroll.current.offset),
    };
  };
  return (
    <div className={styles.log}>
      {lines.length === 0 ? (
        <p className={`muted ${styles.line}`}>
          {props.view.isSettled
            ? "There is no log."
            : props.view.status === undefined
              ? "Waiting for the provider's answer."
              : isInstalling(props.view)
                ? "Installing packages."
                : "No output yet."}
        </p>
      ) : (
        <VList
          ref={list}
          data={lines}
          itemSize={21}
          role="log"
          aria-live="off"
          aria-label="Log"
          tabIndex={0}
          onScroll={onScroll}
        >
          {({ rank, text }, at) => (
            <div key={at} className={styles.line} aria-current={at === found || undefined}>
              {showsMultipleWorkers(props) && <span className={styles.rank}>{rank} | </span>}
              {text.includes("\u001b") ? <AnsiText text={text} /> : text}
            </div>
          )}
        </VList>
      )}
    </div>
  );
}

function AnsiText({ text }: { text: string }) {
  return [...Anser.ansiToJson(text, { use_classes: true, remove_empty: true }).entries()].map(
    ([at, { content, fg, decorations }]) => (
      <span key={at} data-colour={fg} data-bold={decorations?.includes("bold")}>
        {content}
      </span>
    ),
  );
}

/** The whole log, with search and download. */
export function LogTab({
  name,
  onChoose,
  ...props
}: LogProps & { name: string; onChoose: (rank: number | undefined) => void }) {
  const { view, rank } = props;
  const lines = useLines(props);
  const [search, setSearch] = useState({ text: "", turn: 0 });
  const wanted = useDeferredValue(search.text).toLowerCase();
  const matches = useMemo(
    () =>
      wanted === ""
        ? []
        : [...lines.keys()].filter((at) =>
            withoutColours(lines[at]?.text ?? "")
              .toLowerCase()
              .includes(wanted),
          ),
    [lines, wanted],
  );
  const turn = search.turn % matches.length || 0;
  const move = (by: number) => setSearch({ ...search, turn: turn + matches.length + by });
  const workers = view.status?.workers.length ?? 1;
  const save = () => {
    const texts = lines.map(
      (line) =>
        `${showsMultipleWorkers(props) ? `worker-${line.rank} | ` : ""}${withoutColours(line.text)}\n`,
    );
    saveAs(`${name}.log`, new Blob([texts.join("")]));
  };
  return (
    <>
      <div className="row spread">
        <div className="row">
          <SearchField
            label="Search the log"
            value={search.text}
            onChange={({ target }) => setSearch({ text: target.value, turn: 0 })}
            onKeyDown={({ key, shiftKey }) => key === "Enter" && move(shiftKey ? -1 : 1)}
          />
          {matches.length > 1 && (
            <Button size="small" onClick={() => move(-1)}>
              Previous
            </Button>
          )}
          {matches.length > 1 && (
            <Button size="small" onClick={() => move(1)}>
              Next
            </Button>
          )}
          <span className="muted">
            {wanted === ""
              ? counted(lines.length, "line")
              : matches.length === 0
                ? "Not found"
                : `${turn + 1} of ${matches.length}`}
            {view.log.dropped > 0 &&
              `. The first ${counted(view.log.dropped, "line")} are only in the downloaded log`}
          </span>
        </div>
        <div className="row">
          <WorkerSelect
            count={workers}
            rank={rank}
            all={workers > MAX_FOLLOWED_LOGS ? `The first ${MAX_FOLLOWED_LOGS}` : "All workers"}
            onChoose={onChoose}
          />
          <Button size="small" onClick={save}>
            Download the log
          </Button>
        </div>
      </div>
      <div className={styles.tall}>
        <Log key={rank} {...props} found={matches[turn]} />
      </div>
    </>
  );
}
