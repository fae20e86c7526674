/** Groups the commands of a script into the pieces that a shell reads at once: a line, or a block such as a loop. */

import { parseShell, type SimpleCommand, type Word } from "./shell-syntax.ts";

/** A command that a statement may execute. Keywords, patterns and the items of arrays and loops are none. */
export interface Step {
  /** The `NAME=VALUE` before the program. A loop's variable counts as set to the last of its values. */
  readonly assignments: readonly string[];
  /** The program and its arguments, without redirections. Empty if the step only assigns. */
  readonly words: readonly string[];
  /** The files to which its output is redirected. */
  readonly writes: readonly string[];
  /** The function in whose definition it is. */
  readonly within: string | undefined;
  readonly isInSubshell: boolean;
  /** True inside `if` or `case`. */
  readonly isConditional: boolean;
}

export interface Statement {
  /** As written, without the comment lines before it. */
  readonly text: string;
  /** The number of its first line, from 1. */
  readonly line: number;
  readonly steps: readonly Step[];
  /** Set if it opens something that the script never closes, or closes something that it has not opened. */
  readonly fault: "unclosed" | "unopened" | undefined;
}

interface Block {
  readonly opener: string;
  readonly closer: string;
  /** The function whose body it is, or is in. */
  readonly within: string | undefined;
  readonly isInSubshell: boolean;
  readonly isConditional: boolean;
}

const CLOSERS: ReadonlyMap<string, string> = new Map([
  ["if", "fi"],
  ["case", "esac"],
  ["{", "}"],
  ...["for", "select", "while", "until"].map((opener) => [opener, "done"] as const),
]);
const INNER_KEYWORD = /^(then|elif|else|do|!)$/;
const ASSIGNMENT = /^[A-Za-z_]\w*(\[[^\]]*\])?\+?=/;

export function statementsIn(script: string): Statement[] {
  const { commands, isComplete } = parseShell(script);
  const outermost = commands.filter(({ isNested }) => !isNested);
  const statements: Statement[] = [];
  let reader = new StatementReader();
  let start = 0;
  let line = 1;
  const finish = (end: number, isCutOff: boolean): void => {
    const text = script.slice(start, end);
    const { steps, isOpen, hasStrayCloser } = reader;
    const fault = hasStrayCloser ? "unopened" : isOpen || isCutOff ? "unclosed" : undefined;
    if (!/^\s*(#|$)/.test(text)) statements.push({ text: text.trim(), line, steps, fault });
    line += text.split("\n").length - 1;
    start = end;
    reader = new StatementReader();
  };
  for (const [at, command] of outermost.entries()) {
    reader.read(command, outermost[at + 1]);
    if (command.end === "\n" && !reader.isOpen && command.endsAt < script.length)
      finish(command.endsAt, false);
  }
  finish(script.length, !isComplete);
  return statements;
}

/** Returns the `NAME=VALUE` that outlast a step, unlike those before a program. */
export function lastingAssignmentsOf({ assignments, words, isInSubshell }: Step): readonly string[] {
  if (isInSubshell) return [];
  if (words.length === 0) return assignments;
  const declares = /^(export|declare|typeset|readonly)$/.test(words[0] ?? "");
  return declares ? words.filter((word) => /^\w+\+?=/.test(word)) : [];
}

class StatementReader {
  readonly steps: Step[] = [];
  hasStrayCloser = false;
  readonly #blocks: Block[] = [];
  /** The function whose body has yet to begin. */
  #declared: string | undefined;
  #awaitsOperand = false;
  #isInTest = false;

  get isOpen(): boolean {
    return this.#blocks.length > 0 || this.#declared !== undefined || this.#awaitsOperand;
  }

  read({ words: all, end }: SimpleCommand, next: SimpleCommand | undefined): void {
    if (all.length > 0 || (end !== "\n" && end !== "")) this.#awaitsOperand = /^(&&|\|[|&]?)$/.test(end);
    const opener = this.#blocks.at(-1)?.opener;
    const words = opener === "array" ? [] : this.#afterKeywords(all);
    const isEmptyPair = end === "(" && next?.end === ")" && next.words.length === 0;
    const isArray = end === "(" && ASSIGNMENT.test(words.at(-1)?.bare ?? "");
    const isPattern =
      this.#blocks.at(-1)?.opener === "case" && (end === ")" || (end === "|" && words.length === 1));
    if (isEmptyPair && !isArray) this.#declared ??= words[0]?.text;
    else if (!isPattern && !this.#isInTest) this.#add(words, all);
    // `[[ a && b ]]` is one command.
    this.#isInTest = (this.#isInTest || words[0]?.bare === "[[") && !words.some(({ bare }) => bare === "]]");
    if (end === "(") this.#open(isArray || isEmptyPair ? "array" : "(", ")");
    else if (end === ")" && this.#blocks.at(-1)?.opener !== "case") this.#close(")");
  }

  /** Follows the keywords at a command's start, and returns the words after them. */
  #afterKeywords(words: readonly Word[]): readonly Word[] {
    for (let at = 0; at < words.length; at++) {
      const keyword = words[at]?.bare ?? "";
      const closer = CLOSERS.get(keyword);
      if (closer !== undefined) this.#open(keyword, closer);
      else if (/^(fi|esac|done|\})$/.test(keyword)) this.#close(keyword);
      else if (keyword === "function") this.#declared = words[++at]?.text;
      else if (INNER_KEYWORD.test(keyword))
        this.hasStrayCloser ||= keyword !== "!" && this.#blocks.length === 0;
      else return words.slice(at);
      if (keyword === "case") return [];
      if (keyword === "for" || keyword === "select") {
        const text = `${words[at + 1]?.text}=${words.at(-1)?.text}`;
        return ASSIGNMENT.test(text) ? [{ text, bare: text }] : [];
      }
    }
    return [];
  }

  #add(words: readonly Word[], all: readonly Word[]): void {
    const own = words.filter(({ redirection }) => redirection === undefined);
    const writes = all.flatMap(({ text, redirection = "" }) =>
      />[>|]?$/.test(redirection) && !/^\d$|^\/dev\//.test(text) ? text : [],
    );
    if (own.length + writes.length === 0) return;
    const program = own.findIndex(({ bare }) => !ASSIGNMENT.test(bare));
    const texts = own.map(({ text }) => text);
    const assignments = texts.splice(0, program < 0 ? texts.length : program);
    const { within, isInSubshell = false, isConditional = false } = this.#blocks.at(-1) ?? {};
    this.steps.push({ assignments, words: texts, writes, within, isInSubshell, isConditional });
  }

  #open(opener: string, closer: string): void {
    const outer = this.#blocks.at(-1);
    this.#blocks.push({
      opener,
      closer,
      within: outer?.within ?? this.#declared,
      isInSubshell: outer?.isInSubshell === true || opener === "(",
      isConditional: outer?.isConditional === true || opener === "if" || opener === "case",
    });
    if (opener !== "array") this.#declared = undefined;
  }

  #close(closer: string): void {
    if (this.#blocks.at(-1)?.closer === closer) this.#blocks.pop();
    else this.hasStrayCloser = true;
  }
}
