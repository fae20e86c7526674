"use client";

import { formatCost, type Token } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import styles from "./submit.module.css";
import type { RateQuestion } from "./use-start.ts";

/** Asks for confirmation if the price has risen since it was shown. */
export function RateDialog({ question, token }: { question: RateQuestion | undefined; token: Token }) {
  return (
    <Dialog open={question !== undefined} title="The price has risen" onClose={() => question?.answer(false)}>
      {question !== undefined && (
        <div className={styles.question}>
          <p>
            {question.offer.provider} asks {formatCost(question.ratePerHour, token)} an hour. That is more
            than you agreed to.
          </p>
          <Button variant="primary" onClick={() => question.answer(true)}>
            Run at this price
          </Button>
        </div>
      )}
    </Dialog>
  );
}
