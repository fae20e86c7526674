"use client";

import { ErrorNotice } from "../ui/error-notice.tsx";

/** The page for an unexpected error. The rest of the site still works. */
export default function PageError({ error, reset }: { error: Error; reset: () => void }) {
  return <ErrorNotice error={error} onRetry={reset} />;
}
