import { formatBytes } from "@dekuper/protocol";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import styles from "./plan-panel.module.css";
import type { Briefing } from "./use-briefing.ts";

/** Shows the command that will run, how much of its output comes back, and the warnings. */
export function BriefingPanel({ command, maxOutputBytes, warnings }: Briefing) {
  return (
    <>
      <figure className={styles.command}>
        <figcaption>Command</figcaption>
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long script */}
        <pre tabIndex={0}>{command}</pre>
        <p>Up to {formatBytes(maxOutputBytes)} of output come back.</p>
      </figure>
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          <p>
            <InlineCode text={warning} />
          </p>
        </Notice>
      ))}
    </>
  );
}
