import { type Curves, curvesOf, type Figure, figuresIn, numberOf, parsedOrEmpty } from "./curves.ts";
import { logFigures } from "./log.ts";
import { tensorBoardFigures } from "./tensorboard.ts";

const textOf = (file: Uint8Array) => new TextDecoder().decode(file);

/** Files in which libraries keep their curves, the most telling first. Each of Trainer's checkpoints has all curves so far. */
const SOURCES: readonly { readonly name: RegExp; readonly read: (file: Uint8Array) => Iterable<Figure> }[] = [
  {
    name: /(^|\/)trainer_state\.json$/,
    read: (file) => [Object(parsedOrEmpty(textOf(file))).log_history ?? []].flat().flatMap(figuresIn),
  },
  { name: /(^|\/)metrics\.csv$/, read: (file) => csvFigures(textOf(file)) },
  { name: /(^|\/)events\.out\.tfevents\.[^/]*$/, read: tensorBoardFigures },
];

/** Tells whether `findCurves` may read a file. */
export const isCurveFile = (path: string): boolean => SOURCES.some(({ name }) => name.test(path));

/** Finds the curve that a user means: by its name, else in another case, else the only one that ends so, as `val/acc` does for `acc`. */
export function curveNamed(names: Iterable<string>, wanted: string): string | undefined {
  const all = [...names];
  if (all.includes(wanted)) return wanted;
  const plain = (name: string): string => name.toLowerCase().replaceAll("/", "_");
  const longer = all.filter((name) => plain(name).endsWith(`_${plain(wanted)}`));
  return all.find((name) => plain(name) === plain(wanted)) ?? (longer.length === 1 ? longer[0] : undefined);
}

/**
 * Returns a run's curves: `own`, those that libraries have written into its output, and those in its log. It reads these in turn,
 * until it has a loss and each metric in `wanted`. `read` gets one of `paths`, and may give no bytes for a file that is too large.
 */
export async function findCurves(
  paths: readonly string[],
  read: (path: string) => Promise<Uint8Array>,
  readLog: () => Promise<string>,
  { own, wanted = [] }: { readonly own?: Curves; readonly wanted?: readonly string[] } = {},
): Promise<Curves> {
  const curves = new Map(own);
  const add = (figures: readonly Figure[]): void => {
    for (const [name, points] of tidyCurves(figures)) if (!curves.has(name)) curves.set(name, points);
  };
  const missing = () => wanted.filter((name) => curveNamed(curves.keys(), name) === undefined);
  const isComplete = () => [...curves.keys()].some((name) => /loss/i.test(name)) && missing().length === 0;
  const inOrder = paths.filter(isCurveFile).sort(new Intl.Collator("en", { numeric: true }).compare);
  for (const source of SOURCES) {
    if (isComplete()) break;
    const figures: Figure[][] = [];
    for (const path of inOrder) if (source.name.test(path)) figures.push([...source.read(await read(path))]);
    add(figures.flat());
  }
  if (isComplete()) return curves;
  const log = await readLog();
  add(logFigures(log, missing()));
  // Whoever has named a metric that is not there wants to know which are.
  if (missing().length > 0) add(logFigures(log));
  return curves;
}

/** Lightning leaves empty what a row has not measured. */
function csvFigures(text: string): Figure[] {
  const [names = [], ...rows] = text.split(/\r?\n/).map((line) => line.split(","));
  return rows.flatMap((cells) =>
    figuresIn(Object.fromEntries(names.map((name, at) => [name, numberOf(cells[at])]))),
  );
}

/** Trainer leaves losses that are no number out of its mean, and writes 0. The norm of the gradient shows it. */
function withHiddenLosses(figures: readonly Figure[]): readonly Figure[] {
  const broken = new Set(
    figures.flatMap(([name, step, value]) =>
      name.endsWith("grad_norm") && value !== undefined && !Number.isFinite(value) ? [step] : [],
    ),
  );
  return figures.map(([name, step, value]) => [
    name,
    step,
    value === 0 && broken.has(step) && /^(train\/)?loss$/.test(name) ? Number.NaN : value,
  ]);
}

/** Sorts figures into curves, the losses first. */
export function tidyCurves(figures: readonly Figure[]): Curves {
  const rankOf = (name: string) => (/^(train\W?_?)?loss$/i.test(name) ? 0 : /loss/i.test(name) ? 1 : 2);
  const curves = [...curvesOf(withHiddenLosses(figures))].filter(
    ([name]) => !/(^|\/)(epoch|hp_metric|global_step)$/.test(name),
  );
  // Trainer ends with a single mean, which is no curve.
  const isPoint = (points: readonly unknown[]) => Number(points.length === 1);
  return new Map(
    curves.sort(
      ([one, these], [other, those]) => isPoint(these) - isPoint(those) || rankOf(one) - rankOf(other),
    ),
  );
}
