/** Chooses which of a machine's cards to offer. A machine's labels can describe only one model. */
import { KubernetesError } from "../errors.ts";
import type { Card } from "./nvidia-smi.ts";

export interface CardChoice {
  /** All of one model and size. */
  readonly cards: readonly [Card, ...Card[]];
  /** Says why, for each card that `wanted` allows and that is not offered. */
  readonly leftOut: readonly string[];
}

/** Takes the model with the most memory. `wanted` is `all`, or indexes and UUIDs with commas between them. */
export function chooseCards(installed: readonly Card[], wanted: string): CardChoice {
  const allowed =
    wanted === "all" ? installed : [...new Set(wanted.split(",").map((id) => cardOf(installed, id.trim())))];
  const [best, ...others] = allowed
    .filter(({ hasMig }) => !hasMig)
    .sort(
      (one, other) =>
        gibOf(other) - gibOf(one) || other.capability - one.capability || one.memoryMiB - other.memoryMiB,
    );
  if (best === undefined)
    throw new KubernetesError("SETTING_INVALID", "MIG is on, and a local market offers only whole cards", {
      hint: "Turn it off with `nvidia-smi -mig 0`.",
    });
  const cards: CardChoice["cards"] = [
    best,
    ...others.filter((card) => card.name === best.name && gibOf(card) === gibOf(best)),
  ];
  const leftOut = allowed
    .filter((card) => !cards.includes(card))
    .map(
      ({ index, name, hasMig }) =>
        `not offering GPU ${index} (${name}): ${hasMig ? "MIG is on" : "one model at a time, see DEKUPER_REAL_GPUS"}`,
    );
  return { cards, leftOut };
}

/** Cards of one kind differ by a few MiB if one drives a display. */
const gibOf = ({ memoryMiB }: Card): number => Math.round(memoryMiB / 1024);

function cardOf(installed: readonly Card[], id: string): Card {
  const card = installed.find(({ index, uuid }) => id === index || id === uuid);
  if (card !== undefined) return card;
  throw new KubernetesError(
    "SETTING_INVALID",
    `DEKUPER_REAL_GPUS names "${id}", which is no GPU of this machine`,
    {
      hint: "Set it to all, none, or indexes or UUIDs from `nvidia-smi -L`.",
    },
  );
}
