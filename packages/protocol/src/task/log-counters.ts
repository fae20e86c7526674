/**
 * The one tokenizer for counters in a training log, such as `step 5,000`, `Epoch [2/10]` or `41/100`. Goodput, pace and
 * curves all use it, so they read the same number from a line, and differ only in which kinds of counter they trust.
 * A task controls its log, so every pattern here takes linear time.
 */

/** What a line says that a counter counts. */
export type CounterKind =
  /** The current training step: `step 5`, `Iter [5/9]`, `global_step=5`. */
  | "step"
  /** A step that may belong to another loop, or be a setting: `eval step 5`, `warmup_step: 5`. */
  | "otherStep"
  /** A number of steps, which may be a setting too: `steps: 5`, `5/9 iterations`. */
  | "stepCount"
  | "epoch"
  /** A fraction without words of its own. */
  | "bare"
  /** A fraction with words that mean nothing to us: `correct 98/100`. */
  | "other";

export interface CounterToken {
  readonly kind: CounterKind;
  /** The counter's name, or else the last word before it. It tells a line's counters apart. */
  readonly label: string;
  readonly value: number;
  readonly total: number | undefined;
}

export interface TokenizedLine {
  /** The line in lower case, without colours and without the drawing of a progress bar. */
  readonly text: string;
  readonly counters: readonly CounterToken[];
  /** Set for a bar of tqdm. It is `labelled` if anything stands before it. */
  readonly bar: "plain" | "labelled" | undefined;
}

const ESCAPE_SEQUENCE_PATTERN = /\p{Cc}\[[\d;?]{0,32}[a-z]/gu;
const BAR_PATTERN = /\d{1,3}%\|[^|]*\|/;
const INTEGER = String.raw`\d{1,3}(?:[,_]\d{3}){1,3}|\d{1,12}`;
const TOTAL = `(?: ?/ {0,8}| of )(${INTEGER})`;
/** A counter does not continue as a decimal, a size, a time of day, a range or a file name. */
const END = String.raw`(?![\w%]|\.\w|[,:-]\d)`;
const NAME = String.raw`(?<![a-z])(step|iter(?:ation)?|epoch)(s?)(?:\((train|val|test)\))?['"]? ?[:=#]?[ [(]{0,10}`;
/** Matches a name with an integer and perhaps a total, or else a fraction that is no part of a path or a full date. */
const COUNTER_PATTERN = new RegExp(
  String.raw`${NAME}(${INTEGER})(?:${TOTAL})?${END}|(?<![\w./-]|\d[,:])(${INTEGER})${TOTAL}(?!/)${END}`,
  "g",
);
const UNIT_AFTER_PATTERN = /^ (step|iter(?:ation)?|epoch)s\b/;
const TRAINING_PREFIX_PATTERN = /^(global|train|trainer|training)$/;
const OTHER_LOOP_PREFIX_PATTERN = /^(eval|evaluation|val|valid|validation|test|warmup)$/;
/** How many characters on either side of a counter are searched for words about it. */
const CONTEXT_LENGTH = 16;

export function tokenizeLogLine(line: string): TokenizedLine {
  const plain = line.toLowerCase().replace(ESCAPE_SEQUENCE_PATTERN, "");
  const barAt = plain.includes("%|") ? plain.search(BAR_PATTERN) : -1;
  const text = barAt < 0 ? plain : plain.replace(BAR_PATTERN, "|");
  const counters: CounterToken[] = [];
  let [lastWord, searchedTo] = ["", 0];
  for (const match of text.matchAll(COUNTER_PATTERN)) {
    const end = match.index + match[0].length;
    const isNamed = match[1] !== undefined;
    if (!isNamed) {
      const words = text.slice(searchedTo, match.index).match(/[a-z_]{2,}/g);
      [lastWord, searchedTo] = [words?.at(-1) ?? lastWord, end];
    }
    const counter = isNamed
      ? namedCounter(match, text.slice(Math.max(0, match.index - CONTEXT_LENGTH), match.index))
      : fraction(match, lastWord, text.slice(end, end + CONTEXT_LENGTH));
    if (counter !== undefined) counters.push(counter);
  }
  const bar = barAt < 0 ? undefined : barAt === plain.search(/\S/) ? "plain" : "labelled";
  return { text, counters, bar };
}

function namedCounter(match: RegExpExecArray, before: string): CounterToken | undefined {
  const [, unit = "", plural, suffix, digits = "", totalDigits] = match;
  const [, prefix = "", separator] = /(?<![a-z])([a-z]+)([ _/-])$/.exec(before) ?? [];
  const scope = suffix ?? prefix;
  const isTraining = TRAINING_PREFIX_PATTERN.test(scope);
  const isOtherLoop = OTHER_LOOP_PREFIX_PATTERN.test(scope) || (separator === "_" && !isTraining);
  const isRateOrPath = prefix === "per" || (separator === "/" && !isTraining && !isOtherLoop);
  if (isRateOrPath) return undefined;
  const [value, stated] = [toInteger(digits), toInteger(totalDigits ?? "0")];
  // Some scripts print the global step over the length of an epoch.
  const total = stated > 0 && value <= stated ? stated : undefined;
  const label = isTraining || isOtherLoop ? `${scope} ${unit}` : unit;
  const isAmbiguous = unit === "epoch" ? isOtherLoop || plural === "s" : isOtherLoop && plural === "s";
  if (isAmbiguous) return total === undefined ? undefined : { kind: "other", label, value, total };
  const kind = unit === "epoch" ? "epoch" : plural ? "stepCount" : isOtherLoop ? "otherStep" : "step";
  return { kind, label, value, total };
}

function fraction(match: RegExpExecArray, label: string, after: string): CounterToken | undefined {
  const [value, total] = [toInteger(match[6] ?? ""), toInteger(match[7] ?? "")];
  const isDate = /^\d\d\/\d\d$/.test(match[0]) && /^ \d\d:\d\d:/.test(after);
  if (isDate || total === 0 || value > total) return undefined;
  const unit = UNIT_AFTER_PATTERN.exec(after)?.[1];
  if (unit !== undefined) return { kind: unit === "epoch" ? "epoch" : "stepCount", label, value, total };
  const hasOtherLabel = (label !== "" && label !== "epoch") || /^ [a-z]/.test(after);
  return { kind: hasOtherLabel ? "other" : "bare", label, value, total };
}

const toInteger = (digits: string): number => Number(digits.replace(/[,_]/g, ""));
