/** Turns the SDK's remedy for a failed run into a sentence, and into a button that changes the run's draft. */
import type { NewSetting, Remedy } from "@dekuper/client/internal/remedies";
import { formatSeconds, parseGpu, parseMiB, parseSeconds, shellQuote } from "@dekuper/protocol";
import { wordForApp } from "../../ui/describe-error.ts";
import { withSetupLine } from "../draft/add-files.ts";
import type { Draft } from "../draft/draft.ts";
import { withFields, withGpu, withListItems } from "../draft/edit.ts";
import { withSecretNames } from "../draft/secrets.ts";
import { formatMbOrGb } from "../gpus/models.ts";

export interface RemedyButton {
  readonly label: string;
  readonly apply: (draft: Draft) => Draft;
}

export function describeRemedy({ cause, step }: Remedy): string {
  return step === undefined
    ? cause
    : `${cause} ${wordForApp(step).replace(/^./, (first) => first.toUpperCase())}.`;
}

const fieldButton = (label: string, path: string, value: string): RemedyButton => ({
  label,
  apply: (draft) => withFields(draft, { [path]: value }),
});

function settingButton({ name, value }: NewSetting, more: readonly NewSetting[]): RemedyButton | undefined {
  switch (name) {
    case "memory":
    case "storage":
      return fieldButton(`Use ${formatMbOrGb(parseMiB(value))} of ${name}`, `resources.${name}`, value);
    case "duration":
      return fieldButton(`Allow ${formatSeconds(parseSeconds(value))}`, "resources.duration", value);
    case "gpu": {
      const gpu = parseGpu(value);
      const label = gpu.model === "" ? `Use ${gpu.count} GPU` : `Use ${gpu.model.replace("GB+", " GB")}`;
      return { label, apply: (draft) => withGpu(draft, gpu) };
    }
    case "with":
      return {
        label: `Install ${value}`,
        apply: (draft) => withSetupLine(draft, `pip install ${shellQuote(value)}`),
      };
    case "env":
      return { label: `Add ${value}`, apply: (draft) => withSecretNames(draft, [value]) };
    case "network": {
      const hosts = [value, ...more.map((one) => one.value)];
      return {
        label: `Allow ${hosts.includes("*") ? "all hosts" : hosts.join(", ")}`,
        apply: (draft) => withListItems(draft, "network", hosts),
      };
    }
    default:
      return undefined;
  }
}

/** Returns undefined if only the user can make the change. */
export function buttonFor({ setting, more = [], field }: Remedy): RemedyButton | undefined {
  const button = setting && settingButton(setting, more);
  if (field === undefined) return button;
  const { label, apply } = fieldButton(`Set ${field.path} to ${field.value}`, field.path, field.value);
  return { label, apply: (draft) => apply(button?.apply(draft) ?? draft) };
}
