import { exportTaskOf, type TunedRun } from "@dekuper/tune/recipes";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { FollowUpOrder } from "./follow-up-order.tsx";
import { draftOfFollowUp } from "./use-follow-up.ts";

/** By quantization. Merged weights have none. */
const TITLES = {
  q8_0: "GGUF, 8 bits: Ollama, llama.cpp",
  q4_k_m: "GGUF, 4 bits: smaller, less exact",
  "": "Merged: vLLM, Transformers",
} as const;

export function ExportForm({ tuned, onPlaced }: { tuned: TunedRun; onPlaced: () => void }) {
  const [quantization, setQuantization] = useState("q8_0");
  const { data: draft, error } = useQuery({
    queryKey: ["export task", tuned.id, quantization],
    queryFn: async () =>
      draftOfFollowUp(await exportTaskOf(tuned, { quantization: quantization || undefined })),
    staleTime: "static",
    structuralSharing: false,
    gcTime: 0,
    retry: false,
  });
  return (
    <div className="stack">
      <SelectField
        label="Format"
        hint="The run scores the exported files on the held-out rows, beside the tuned model."
        value={quantization}
        onChange={({ target: { value } }) => setQuantization(value)}
      >
        {Object.entries(TITLES).map(([value, title]) => (
          <option key={value} value={value}>
            {title}
          </option>
        ))}
      </SelectField>
      {error && <ErrorNotice error={error} />}
      <FollowUpOrder draft={draft} onPlaced={onPlaced} />
    </div>
  );
}
