import { useState } from "react";
import { Button } from "./button.tsx";
import styles from "./copy.module.css";

const SAID_MS = 2_000;

export function CopyButton({ label, text }: { label: string; text: () => string }) {
  const [said, say] = useState<string>();
  const copy = async () => {
    say(
      await navigator.clipboard.writeText(text()).then(
        () => "Copied",
        () => "The browser refused",
      ),
    );
    setTimeout(() => say(undefined), SAID_MS);
  };
  return (
    <Button size="small" aria-live="polite" onClick={() => void copy()}>
      {said ?? label}
    </Button>
  );
}

/** A command or an address, with a button that copies it. */
export function Snippet({ text }: { text: string }) {
  return (
    <div className={styles.snippet}>
      <pre>{text}</pre>
      <CopyButton label="Copy" text={() => text} />
    </div>
  );
}
