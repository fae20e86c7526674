import { type FetchedInputs, pinInputs } from "../../task/sources/pin.ts";
import type { SourceContext, WrittenInput } from "../../task/sources/source.ts";
import { inputSources, sourceOf } from "./table.ts";

/** `pinInputs` with all kinds of sources. `readInputs` finds the other inputs. */
export function fetchedInputsOf(context: SourceContext): Promise<FetchedInputs> {
  return pinInputs(inputSources, context);
}

/** Returns the path below /input of an input that the provider gets by itself, without asking its source. */
export function fetchedPlaceOf({ from, to }: WrittenInput): string {
  const source = sourceOf(from);
  const suffix = source !== undefined && "pin" in source ? source.suffix : undefined;
  return to || ((suffix ? from.replace(suffix, "") : from).split("/").findLast(Boolean) ?? "");
}
