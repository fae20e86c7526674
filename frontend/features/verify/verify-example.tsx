import type { Token } from "@dekuper/protocol";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { TextField } from "../../ui/field.tsx";
import { EXAMPLE_MODEL, EXAMPLE_TOKEN, verifyExample } from "./example.ts";
import { VerificationReport } from "./report.tsx";

/** A recorded result whose model the visitor can edit, to see the check fail. */
export function VerifyExample() {
  const [model, setModel] = useState(EXAMPLE_MODEL.trimEnd());
  const { data: found, error } = useQuery({
    queryKey: ["example's verification", model],
    queryFn: () => verifyExample(`${model}\n`),
    placeholderData: keepPreviousData,
    networkMode: "always",
    structuralSharing: false,
  });
  return (
    <section className="stack" aria-label="Example">
      <h2>An example</h2>
      <p className="muted">
        This run fitted a line on a test market. Your browser checks its files and its provider's signature.
        That market is gone, so its chain's answers are a recording.
      </p>
      <TextField
        label="output/model.json"
        hint="Change a digit, and see what happens."
        value={model}
        onChange={({ target }) => setModel(target.value)}
      />
      <div role="status" className="stack">
        {found && (
          <VerificationReport found={found} taskId={undefined} recordedToken={EXAMPLE_TOKEN as Token} />
        )}
      </div>
      {error && <ErrorNotice error={error} />}
    </section>
  );
}
