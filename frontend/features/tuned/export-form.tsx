import { exportTaskOf, type TunedRun } from "@dekuper/tune/recipes";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { SelectField } from "../../ui/field.tsx";
import { FollowUpOrder } from "./follow-up-order.tsx";
import { draftOfFollowUp } from "./use-follow-up.ts";

/** Only an export without a chosen quantization is tried again with more bits. */
const FORMATS = {
  gguf: { title: "GGUF, 8 bits or more: Ollama, llama.cpp", order: { format: "gguf" } },
  q4_k_m: { title: "GGUF, 4 bits: smaller, less exact", order: { quantization: "q4_k_m" } },
  merged: { title: "Merged: vLLM, Transformers", order: { format: "merged" } },
} as const;

export function ExportForm({ tuned, onPlaced }: { tuned: TunedRun; onPlaced: () => void }) {
  const [format, setFormat] = useState<keyof typeof FORMATS>("gguf");
  const { data: draft, error } = useQuery({
    queryKey: ["export task", tuned.id, format],
    queryFn: async () => draftOfFollowUp(await exportTaskOf(tuned, FORMATS[format].order)),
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
        value={format}
        onChange={({ target: { value } }) => setFormat(value as keyof typeof FORMATS)}
      >
        {Object.entries(FORMATS).map(([value, { title }]) => (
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
