/**
 * The grammar of a sweep's values, which the command, Python and the app share:
 *
 *     lr=1e-3,1e-4            commas separate values,
 *     layers=[64,64],[128]    except between brackets,
 *     tasks="arc,piqa",mmlu   or in a quoted value
 *     fold=1..5               a range with both ends, and optionally a step: 0..100..10
 *     fold=range(1,6)         Hydra's range, which excludes its end
 *     act=choice(relu,gelu)   Hydra's choice
 *
 * Ranges are counted without being built, so a sweep of any size is refused at once.
 */

import { DekuperError, msg, subject, tryParseJson } from "@dekuper/protocol";

/** Values that are computed on demand. */
interface Sequence {
  readonly count: bigint;
  build(): string[];
}

export interface SweptName extends Sequence {
  readonly name: string;
}

const SWEEP_ARGUMENT = /^(\+{0,2}[A-Za-z_]\w*|\+{0,2}[A-Za-z_][\w-]*(?:[./@][\w-]+)+)=(.+)$/s;
const QUOTED = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/sy;
const CLOSERS: Readonly<Record<string, string>> = { "[": "]", "{": "}", "(": ")" };
const NUMBER = String.raw`-?\d{1,30}(?:\.\d{1,30})?(?:e[-+]?\d{1,2})?`;
const DOTTED_RANGE = new RegExp(String.raw`^(${NUMBER})\.\.(${NUMBER})(?:(?:\.\.|:)(${NUMBER}))?$`, "i");
const RANGE_ARGUMENT = new RegExp(`^(?:(start|stop|step) *= *)?(${NUMBER})$`, "i");
/** Hydra's other ways to write several values. Taken as one value, they would fail in each trial. */
const UNSUPPORTED_CALL =
  /^(?:interval|glob|sort|shuffle|tag)\(|^(?:int|float|str|bool)\( *(?:range|choice|interval)\(/;
const QUOTING_HINT = `To pass it as it is, put it in quotes, inside those of the shell: 'name="a(b",c'`;

/** Returns true if a swept name, such as `optimizer.lr` or `++seed`, is passed as a Hydra override instead of a variable. */
export const isOverride = (name: string): boolean => /[+./@]/.test(name);

export const invalidSweepError = (got: string, expected: string, hint?: string): DekuperError =>
  new DekuperError("USAGE", msg`${subject("sweep", "--sweep: ")}got ${got}, expected ${expected}.`, {
    details: { field: "sweep", got, expected },
    ...(hint && { hint }),
  });

const excerpt = (text: string): string => (text.length > 40 ? `${text.slice(0, 39)}…` : text);

/** Reads an argument such as `lr=1e-3,1e-4`. Throws `USAGE`. */
export function parseSweep(argument: string): SweptName {
  const [, name = "", list = ""] = SWEEP_ARGUMENT.exec(argument) ?? [];
  const items = splitAtCommas(list);
  if (items.length === 0) throw invalidSweepError(JSON.stringify(excerpt(argument)), "lr=1e-3,1e-4");
  const single = (item: string): Sequence => {
    // Hydra reads the quotes itself, and tells the text "1" from the number by them.
    return { count: 1n, build: () => [isOverride(name) ? item : unquoted(item)] };
  };
  const parts = items.flatMap((item): Sequence | Sequence[] => {
    const [, called, inside = ""] = /^(range|choice)\((.*)\)$/s.exec(item) ?? [];
    if (called === "range") return hydraRangeOf(item, splitAtCommas(inside));
    if (called === "choice" && splitAtCommas(inside).length > 0) return splitAtCommas(inside).map(single);
    if (called !== undefined || UNSUPPORTED_CALL.test(item))
      throw invalidSweepError(excerpt(item), "values, range(1,6) or choice(a,b)", QUOTING_HINT);
    return dottedRangeOf(item) ?? single(item);
  });
  return {
    name,
    count: parts.reduce((sum, { count }) => sum + count, 0n),
    build: () => parts.flatMap(({ build }) => build()),
  };
}

/** Splits a text such as `lr=1e-3, 1e-4 prompt="a b"` into one argument for each name. */
export function splitSweeps(text: string): string[] {
  const isOpen = (argument: string): boolean => {
    try {
      splitAtCommas(argument.replace(/^[^=]*=/, ""));
      return false;
    } catch {
      return true; // a bracket or a quote is not closed yet
    }
  };
  const found: string[] = [];
  for (const [, space, word = ""] of text.matchAll(/(\s*)(\S+)/g)) {
    const last = found.at(-1);
    if (last && (/[,=]/.test(last.slice(-1)) || /^[,=]/.test(word) || isOpen(last)))
      found[found.length - 1] += `${space}${word}`;
    else found.push(word);
  }
  return found.map((argument) => argument.replace(/\s*=\s*/, "="));
}

/** Splits at the commas outside brackets and quotes. A quote in the middle of a word, as in `it's`, is an ordinary character. */
function splitAtCommas(text: string): string[] {
  const items: string[] = [];
  const awaited: string[] = [];
  let [start, previous] = [0, ","];
  const unbalanced = (expected: string): DekuperError =>
    invalidSweepError(excerpt(text.slice(start).trim()), expected, QUOTING_HINT);
  for (let at = 0; at < text.length; at++) {
    const mark = text.charAt(at);
    if (/["']/.test(mark) && (awaited.length > 0 ? /[,[{(:=]/ : /,/).test(previous)) {
      QUOTED.lastIndex = at;
      if (!QUOTED.test(text)) throw unbalanced(`a closing ${mark}`);
      at = QUOTED.lastIndex - 1;
    } else if (mark === "\\" && /[,[\]{}()]/.test(text.charAt(at + 1))) at++;
    else if (Object.hasOwn(CLOSERS, mark)) awaited.push(CLOSERS[mark] as string);
    else if (/[\]})]/.test(mark) && awaited.pop() !== mark) throw unbalanced("matching brackets");
    else if (mark === "," && awaited.length === 0) {
      items.push(text.slice(start, at));
      start = at + 1;
    }
    if (mark.trim() !== "") previous = mark;
  }
  if (awaited.length > 0) throw unbalanced(`a closing ${awaited.at(-1)}`);
  return [...items, text.slice(start)].map((item) => item.trim()).filter(Boolean);
}

/** Returns a variable's value. Between double quotes, JSON's escapes work, so a program can pass any text. */
function unquoted(item: string): string {
  QUOTED.lastIndex = 0;
  if (QUOTED.exec(item)?.[0] !== item) return /^[[{]/.test(item) ? item : item.replaceAll("\\,", ",");
  const json = item.startsWith('"') ? tryParseJson(item) : undefined;
  return typeof json === "string" ? json : item.slice(1, -1).replaceAll(`\\${item[0]}`, item.charAt(0));
}

function dottedRangeOf(item: string): Sequence | undefined {
  const [, first, last, step] = DOTTED_RANGE.exec(item) ?? [];
  if (first === undefined || last === undefined) return undefined;
  if (step === undefined && /[.e]/i.test(first + last))
    throw invalidSweepError(item, `a step too, as in ${first}..${last}..STEP`);
  const sign = Number(last) < Number(first) ? "-" : "";
  const range = rangeOf(item, [first, last, sign + (step ?? "1").replace("-", "")], "included");
  // As in the shell, 001..100 keeps its zeros.
  const width = [first, last].some((end) => /^0\d/.test(end)) ? Math.max(first.length, last.length) : 0;
  const padded = (value: string): string => (/^\d+$/.test(value) ? value.padStart(width, "0") : value);
  return { ...range, build: () => range.build().map(padded) };
}

function hydraRangeOf(item: string, written: readonly string[]): Sequence {
  const positions = written.length === 1 ? ["stop"] : ["start", "stop", "step"];
  const given = written.map((argument, at) => {
    const [, name = positions[at], value] = RANGE_ARGUMENT.exec(argument) ?? [];
    return [value && name, value];
  });
  const { start = "0", stop, step = "1" }: Record<string, string> = Object.fromEntries(given);
  if (stop === undefined || given.some(([name]) => name === undefined))
    throw invalidSweepError(excerpt(item), "range(START,STOP) or range(START,STOP,STEP)");
  return rangeOf(item, [start, stop, step], "excluded");
}

/** Computes in decimal, so that three steps of 0.1 make 0.3. */
function rangeOf(item: string, bounds: readonly string[], end: "included" | "excluded"): Sequence {
  const decimals = bounds.map((text) => {
    const [, whole, fraction = "", exponent = "0"] = /^(-?\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(text) ?? [];
    return { digits: BigInt(`${whole}${fraction}`), places: fraction.length - Number(exponent) };
  });
  const places = Math.max(0, ...decimals.map((one) => one.places));
  const [start = 0n, stop = 0n, step = 0n] = decimals.map(
    (one) => one.digits * 10n ** BigInt(places - one.places),
  );
  if (step === 0n) throw invalidSweepError(item, "a step other than 0");
  const [span, stride] = step > 0n ? [stop - start, step] : [start - stop, -step];
  const reach = end === "included" ? span : span - 1n;
  if (reach < 0n) throw invalidSweepError(item, "a range that is not empty");
  const count = reach / stride + 1n;
  const textOf = (digits: bigint): string =>
    places === 0 ? `${digits}` : `${Number(`${digits}e-${places}`)}`.replace(/^-?\d+$/, "$&.0");
  return {
    count,
    build: () => Array.from({ length: Number(count) }, (_, at) => textOf(start + BigInt(at) * step)),
  };
}
