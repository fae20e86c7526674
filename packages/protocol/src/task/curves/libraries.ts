import { type Curves, curvesOf, type Figure, figuresIn, parsedOrEmpty } from "./curves.ts";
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

/**
 * Returns the curves that libraries have written into a run's output, or else the losses in its log. The loss comes first. `read`
 * gets one of `paths`, and may give no bytes for a file that is too large.
 */
export async function findCurves(
  paths: readonly string[],
  read: (path: string) => Promise<Uint8Array>,
  readLog: () => Promise<string>,
): Promise<Curves> {
  const inOrder = paths.toSorted(new Intl.Collator("en", { numeric: true }).compare);
  for (const source of SOURCES) {
    const figures: Figure[][] = [];
    for (const path of inOrder) if (source.name.test(path)) figures.push([...source.read(await read(path))]);
    const curves = tidy(figures.flat());
    if (curves.size > 0) return curves;
  }
  return tidy(logFigures(await readLog()));
}

/** Lightning leaves empty what a row has not measured. */
function csvFigures(text: string): Figure[] {
  const [names = [], ...rows] = text.split(/\r?\n/).map((line) => line.split(","));
  return rows.flatMap((cells) =>
    figuresIn(Object.fromEntries(names.map((name, at) => [name, Number(cells[at] || Number.NaN)]))),
  );
}

function tidy(figures: readonly Figure[]): Curves {
  const rankOf = (name: string) => (/^(train\W?_?)?loss$/i.test(name) ? 0 : /loss/i.test(name) ? 1 : 2);
  const curves = [...curvesOf(figures)].filter(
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
