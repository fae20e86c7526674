"use client";

import { useEffect, useRef } from "react";
import styles from "./log.module.css";

/** A log. It follows its end until the user scrolls up. */
export function Log({ text, label, isLive }: { text: string; label: string; isLive: boolean }) {
  const box = useRef<HTMLPreElement>(null);
  const atEnd = useRef(true);
  // biome-ignore lint/correctness/useExhaustiveDependencies: new text is what scrolls
  useEffect(() => {
    if (atEnd.current && box.current !== null) box.current.scrollTop = box.current.scrollHeight;
  }, [text]);
  return (
    <pre
      ref={box}
      className={styles.log}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region has to be reachable by keyboard
      tabIndex={0}
      role="log"
      aria-label={label}
      onScroll={({ currentTarget: { scrollTop, scrollHeight, clientHeight } }) => {
        atEnd.current = scrollHeight - scrollTop - clientHeight < 24;
      }}
    >
      {text === "" ? (isLive ? "Nothing yet" : "This log is empty") : text}
    </pre>
  );
}
