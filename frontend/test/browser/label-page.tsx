import type { TunedRun } from "@dekuper/tune/recipes";
import { QueryClient, QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";
import "../../ui/globals.css";
import { PredictForm } from "../../features/tuned/predict-form.tsx";

declare const tuned: TunedRun;

createRoot(document.querySelector("main") as HTMLElement).render(
  <QueryClientProvider client={new QueryClient()}>
    <h1>Label a new file</h1>
    <PredictForm tuned={tuned} onPlaced={() => undefined} />
  </QueryClientProvider>,
);
