/** Remedies that the plan named before the launch. */
import { resolve, sep } from "node:path";
import { hasFlag } from "../../../base/command-line.ts";
import { REMEDY_SETTINGS, type Remedy } from "../advice.ts";
import type { Failure } from "./failure.ts";

/** Offers all of the plan's fixes together, because nothing shows which one the run needed. */
export function foreseenRemedy({ warnings = [], again }: Failure): Remedy | undefined {
  const fixes = warnings.flatMap(({ fix }) => fix ?? []);
  const settings = new Map(
    fixes.flatMap((fix) => fix.settings).map((one) => [`${one.name} ${one.value}`, one]),
  );
  const [setting, ...more] = [...settings.values()].filter(
    ({ name, value }) => !hasFlag(again, REMEDY_SETTINGS[name].flag, value),
  );
  const step = fixes.flatMap((fix) => fix.step ?? []).join(", ") || undefined;
  if (setting === undefined && step === undefined) return undefined;
  const missing = fixes.map((fix) => fix.missing).join(", ");
  return {
    cause: `Likely, but not certain: the pod lacks ${missing}, as the plan warned.`,
    step,
    setting,
    more,
  };
}

/** An error names only the first missing file, whereas the plan knows the folder that the code names. */
export function widenedToPlan(remedy: Remedy, { warnings = [], folder }: Failure): Remedy {
  if (remedy.setting?.name !== "inputs") return remedy;
  const path = resolve(folder, remedy.setting.value) + sep;
  for (const { fix } of warnings) {
    const [setting, ...more] = fix?.settings ?? [];
    if (fix?.step && setting?.name === "inputs" && path.startsWith(resolve(folder, setting.value) + sep))
      return { cause: remedy.cause, step: fix.step, setting, more };
  }
  return remedy;
}
