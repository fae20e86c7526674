"use client";

import { costOf, formatCost, leaseSeconds, parseAmount, parseSeconds, parseWorkers } from "@dekuper/protocol";
import { useRouter } from "next/navigation";
import { type FormEvent, useEffect, useMemo, useState } from "react";
import { Button } from "../../ui/button.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Card, PageHeader, Skeleton } from "../../ui/page.tsx";
import { useKey } from "../key/key-provider.tsx";
import { SignInDialog } from "../key/sign-in-dialog.tsx";
import { useAccountInfo, useToken } from "../market/market-queries.ts";
import { type FormProblems, readForm, type TaskForm } from "./form.ts";
import { PlanPanel } from "./plan-panel.tsx";
import { RateDialog } from "./rate-dialog.tsx";
import styles from "./submit.module.css";
import { TaskFormFields } from "./task-form.tsx";
import { useBriefing } from "./use-briefing.ts";
import { type Draft, useDraft } from "./use-draft.ts";
import { useMissingNetwork } from "./use-missing-network.ts";
import { useOffers } from "./use-offers.ts";
import { useStart } from "./use-start.ts";

/** The page for ordering a run: the form on the left, the price on the right, and one button. */
export function SubmitPage() {
  const [draft, setDraft] = useDraft();
  return (
    <>
      <PageHeader title="New run" lead="What should run, and on which machine?" />
      {draft === undefined ? <Skeleton height="20rem" /> : <Order draft={draft} onChange={setDraft} />}
    </>
  );
}

function Order({ draft, onChange }: { draft: Draft; onChange: (draft: Draft) => void }) {
  const router = useRouter();
  const token = useToken();
  const { key } = useKey();
  const { data: account } = useAccountInfo();
  const form = draft.forms[draft.template];
  const [tried, setTried] = useState(false);
  /** The price on the button when the user pressed it. The run starts when there is a key and enough money. */
  const [agreed, setAgreed] = useState<bigint>();
  const { file, problems } = useMemo(() => readForm(form), [form]);
  const live = useOffers(form, file, draft.files);
  const missing = useMissingNetwork(form, file, draft.files);
  const start = useStart((taskId) => router.push(`/runs/${taskId}`));
  const offers = live.found?.offers;
  const rate = offers?.[0]?.ratePerHour;
  const briefing = useBriefing(form, file, draft.files, offers?.[0]);
  const seconds = file && leaseSeconds({ duration: parseSeconds(file.resources.duration) });
  const needed =
    rate === undefined || seconds === undefined
      ? undefined
      : costOf(rate, Math.min(seconds, parseSeconds(file?.prepaid ?? "1h")));
  const isPaid = key !== undefined && account !== undefined && needed !== undefined && account.free >= needed;
  const [hasRisen, setHasRisen] = useState(false);
  const { mutate: run } = start;
  useEffect(() => {
    if (agreed === undefined || rate === undefined || !isPaid || !file || !offers) return;
    setAgreed(undefined);
    setHasRisen(rate > agreed);
    if (rate <= agreed) run({ draft, file, offers });
  }, [agreed, rate, isPaid, file, offers, draft, run]);
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    setTried(true);
    if (file === undefined) focusFirstProblem(event.currentTarget, problems);
    else setAgreed(rate);
  };
  return (
    <>
      <form className={styles.layout} onSubmit={submit} noValidate>
        <div>
          <TaskFormFields
            draft={draft}
            problems={tried ? problems : onlyTyped(problems, form)}
            token={token}
            onChange={onChange}
          />
        </div>
        <aside className={styles.side} aria-label="Price">
          <Card>
            <PlanPanel
              live={live}
              missing={missing}
              briefing={briefing}
              token={token}
              seconds={seconds}
              workers={parseWorkers(file?.workers ?? 1).most}
              budget={
                file?.budget === undefined || token === undefined
                  ? undefined
                  : parseAmount(file.budget, token)
              }
            />
          </Card>
          <Button
            type="submit"
            variant="primary"
            size="large"
            busy={start.isPending}
            disabled={file !== undefined && rate === undefined}
          >
            {rate === undefined || token === undefined ? "Run" : `Run for ${formatCost(rate, token)} an hour`}
          </Button>
          {(start.isPending || hasRisen) && (
            <p className={styles.doing} role="status">
              {hasRisen ? "The price has risen meanwhile. Nothing was ordered." : start.doing}
            </p>
          )}
          {start.error !== null && <ErrorNotice error={start.error} />}
        </aside>
      </form>
      <SignInDialog
        open={agreed !== undefined && !isPaid}
        missing={needed === undefined ? undefined : needed - (account?.free ?? 0n)}
        onClose={() => setAgreed(undefined)}
      />
      {token !== undefined && <RateDialog question={start.question} token={token} />}
    </>
  );
}

/** Before the first try, an empty field is not a mistake yet. */
function onlyTyped(problems: FormProblems, form: TaskForm): FormProblems {
  return Object.fromEntries(
    Object.entries(problems).filter(([field]) => form[field as keyof TaskForm] !== ""),
  );
}

function focusFirstProblem(form: HTMLFormElement, problems: FormProblems): void {
  const [first] = Object.keys(problems);
  const element = first === undefined ? null : form.elements.namedItem(first);
  if (element instanceof HTMLElement) element.focus();
}
