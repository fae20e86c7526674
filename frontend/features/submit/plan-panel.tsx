"use client";

import type { FoundOffer, MissingNetwork } from "@dekuper/client";
import { costOf, formatCost, type Token } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { BriefingPanel } from "./briefing-panel.tsx";
import styles from "./plan-panel.module.css";
import type { Briefing } from "./use-briefing.ts";
import type { LiveOffers } from "./use-offers.ts";

/** Offers that are shown; the others are counted. */
const SHOWN = 4;

interface PlanPanelProps {
  readonly live: LiveOffers;
  readonly missing: MissingNetwork | undefined;
  readonly briefing: Briefing | undefined;
  readonly token: Token | undefined;
  /** Longest time that the run can last, seconds. */
  readonly seconds: number | undefined;
  readonly workers: number;
  /** The most that it may cost, token base units. */
  readonly budget: bigint | undefined;
}

/** Shows the cost of the run and the available providers while the user types. */
export function PlanPanel({ live, missing, briefing, token, seconds, workers, budget }: PlanPanelProps) {
  if (live.error !== null) return <ErrorNotice error={live.error} onRetry={live.askAgain} />;
  if (seconds === undefined) return <Waiting>The price appears when the form is complete.</Waiting>;
  if (live.found === undefined || token === undefined)
    return <Waiting>Asking providers for their price.</Waiting>;
  const { offers, declined } = live.found;
  const [best] = offers;
  return (
    <div className={styles.panel}>
      <div role="status">
        {best === undefined ? (
          <p className={styles.cost}>Nobody has this free</p>
        ) : (
          <>
            <p className={styles.cost}>{formatCost(best.ratePerHour, token)} an hour</p>
            <p className={styles.costText}>
              {workers > 1 && `For all ${workers} workers. `}
              Never more than {formatCost(most(best.ratePerHour, seconds, budget), token)}. You pay only for
              the seconds that it runs.
            </p>
          </>
        )}
      </div>
      {missing !== undefined && (
        <p className={styles.costText} role="note">
          <code>{missing.sign}</code> needs the Internet. Enter <code>{missing.add.join(", ")}</code> under
          More options, Internet.
        </p>
      )}
      {briefing !== undefined && <BriefingPanel {...briefing} />}
      {offers.length > 0 && <Offers offers={offers} token={token} />}
      {declined.length > 0 && (
        <details className={styles.declined} open={best === undefined}>
          <summary>
            {declined.length === 1 ? "1 provider is" : `${declined.length} providers are`} not available
          </summary>
          <ul>
            {declined.map(({ node, provider, words }) => (
              <li key={node}>
                <strong>{provider}</strong> {words}
              </li>
            ))}
          </ul>
        </details>
      )}
    </div>
  );
}

/** The most that a run can cost, token base units. */
function most(ratePerHour: bigint, seconds: number, budget: bigint | undefined): bigint {
  const cost = costOf(ratePerHour, seconds);
  return budget !== undefined && budget < cost ? budget : cost;
}

function Offers({ offers, token }: { offers: readonly FoundOffer[]; token: Token }) {
  return (
    <ul className={styles.offers}>
      {offers.slice(0, SHOWN).map(({ node, provider, region, ratePerHour, hasImage }) => (
        <li key={node}>
          <span>
            <strong>{provider}</strong>
            {region !== undefined && ` ${region}`}
          </span>
          <span>{formatCost(ratePerHour, token)}</span>
          <small>{hasImage ? "Starts in seconds" : "Downloads the image first"}</small>
        </li>
      ))}
      {offers.length > SHOWN && <li>{offers.length - SHOWN} more</li>}
    </ul>
  );
}

function Waiting({ children }: { children: ReactNode }) {
  return (
    <div className={styles.waiting} role="status">
      <Skeleton height="2rem" width="60%" />
      <p>{children}</p>
    </div>
  );
}
