import { useCallback, useEffect, useRef, useState } from "react";

export interface Asked<Question, Answer> {
  readonly question: Question;
  answer(answer: Answer): void;
}

/** Lets an action wait for the user. `ask` throws an `AbortError` after `dismiss`, and when the component is gone. */
export function useQuestion<Question, Answer = void>() {
  const [asked, setAsked] = useState<Asked<Question, Answer>>();
  const refuse = useRef<(reason: unknown) => void>(undefined);
  const isGone = useRef(false);
  const dismiss = useCallback((): void => refuse.current?.(new DOMException("No answer.", "AbortError")), []);
  useEffect(() => {
    isGone.current = false;
    return () => {
      isGone.current = true;
      dismiss();
    };
  }, [dismiss]);
  const ask = (question: Question): Promise<Answer> =>
    new Promise<Answer>((answer, reject) => {
      refuse.current = reject;
      if (isGone.current) dismiss();
      else setAsked({ question, answer });
    }).finally(() => setAsked(undefined));
  return { asked, ask, dismiss };
}
