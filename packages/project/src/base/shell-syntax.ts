/** A word of a shell script. */
export interface Word {
  /** The word with its quotes removed. Variables are not expanded. */
  text: string;
  /** Like `text`, but each character that is quoted or part of a variable is masked with `"`. */
  bare: string;
  /** The operator, such as `>>`, if the word is a redirection's target or its file descriptor, and so no argument. */
  redirection?: string;
}

/** A program with its arguments, or a keyword such as `done`. */
export interface SimpleCommand {
  readonly words: readonly Word[];
  /** The operator that follows the command, such as `&&` or a newline. Empty at the end of the script. */
  readonly end: string;
  /** True inside `$(...)` or backticks. */
  readonly isNested: boolean;
  /** The position after `end`, and after the here-documents that follow it. */
  readonly endsAt: number;
}

/** A parsed script, without its comments and here-documents. */
export interface ShellSyntax {
  readonly commands: readonly SimpleCommand[];
  /** True if the script uses an operator or expansion that POSIX lacks, such as `&>` or `${name:0:3}`. */
  readonly hasBashOperator: boolean;
  /** The variables that the shell expands, as written, such as `$A` or `${B:-1}`. Here-documents and arithmetic count. */
  readonly expansions: readonly string[];
  /** False if the script ends inside quotes, a substitution or a here-document. */
  readonly isComplete: boolean;
}

/** The scanner's state for one nesting level: the script itself, or a command substitution in it. */
interface NestingLevel {
  readonly closer: "" | ")" | "`";
  words: Word[];
  word?: Word | undefined;
  /** The redirection that waits for its target. */
  redirection?: string | undefined;
  parentheses: number;
  isQuoted: boolean;
}

/** Characters that mean nothing to the shell, in quotes or outside. */
const PLAIN_TEXT = /[\w./:=,+%@-]+/y;
const OPERATOR = /&&|\|\||\|&|;;&?|;&|[;&|()\n]/y;
const REDIRECTION = /&>>?|<<<|[<>]&|>>|>\||<>|[<>]/y;
const HERE_DOCUMENT = /<<-?[ \t]*((?:'[^'\n]*'|"[^"\n]*"|[^\s;&|()<>'"])+)/y;
const VARIABLE = /\$(?:\{[^}'"`$\n]*\}?|\w+|[#?$!@*-])/y;
const BASH_VARIABLE =
  /^\$\{(?:!\w|#?\w+\[|(?:\w+|[@*])(?:[/^,@]|:(?![-=?+])))|^\$\{?(?:RANDOM|SECONDS|PIPESTATUS|EUID|OSTYPE|FUNCNAME|EPOCH(?:SECONDS|REALTIME)|BASHPID|BASH_(?:SOURCE|REMATCH|VERSION|VERSINFO))\b/;
const BASH_OPERATORS: ReadonlySet<string> = new Set(["&>", "&>>", "<<<", "|&", ";&", ";;&"]);

/**
 * Splits a shell script into commands in a single pass. Any text is accepted, and the grammar is not checked.
 */
export function parseShell(script: string): ShellSyntax {
  return new Scanner(script).read();
}

const KEYWORDS = /^(if|then|elif|else|while|until|do|!|\{)$/;

/** Returns a command's program and arguments, without the keywords and assignments before them. */
export function argumentsOf({ words }: SimpleCommand): readonly Word[] {
  const start = words.findIndex(({ bare }) => !KEYWORDS.test(bare) && !/^\w+=/.test(bare));
  return start < 0 ? [] : words.slice(start);
}

class Scanner {
  private readonly script: string;
  private readonly commands: SimpleCommand[] = [];
  private readonly outer: NestingLevel[] = [];
  private level: NestingLevel = { closer: "", words: [], parentheses: 0, isQuoted: false };
  /** Delimiters of the here-documents that begin on the next line. */
  private marks: string[] = [];
  private readonly expansions: string[] = [];
  private hasBashOperator = false;
  private isCutOff = false;
  private at = 0;

  constructor(script: string) {
    this.script = script;
  }

  read(): ShellSyntax {
    while (this.at < this.script.length)
      if (!this.plainText() && !this.expansion() && !this.quotation() && !this.separator())
        this.add(this.next(), false);
    this.endCommand("");
    const { commands, hasBashOperator, expansions } = this;
    const isOpen = this.isCutOff || this.level.isQuoted || this.outer.length + this.marks.length > 0;
    return { commands, hasBashOperator, expansions, isComplete: !isOpen };
  }

  private plainText(): boolean {
    const text = this.take(PLAIN_TEXT)?.[0];
    if (text !== undefined) this.add(text, this.level.isQuoted);
    return text !== undefined;
  }

  /** Consumes an escape, a substitution or a variable: the syntax that is also active inside double quotes. */
  private expansion(): boolean {
    if (this.take(/\\\n/y)) return true;
    if (this.take(/\\/y)) this.add(this.next(), true);
    else if (this.take(/\$\(\(/y)) this.arithmetic();
    else if (this.take(/\$\(/y)) this.enter(")");
    else if (this.take(/`/y)) this.level.closer === "`" ? this.leave() : this.enter("`");
    else {
      const variable = this.take(VARIABLE)?.[0];
      if (variable === undefined) return false;
      this.hasBashOperator ||= BASH_VARIABLE.test(variable);
      this.expansions.push(variable);
      this.add(variable, true);
    }
    return true;
  }

  private quotation(): boolean {
    if (this.take(/"/y)) {
      this.level.isQuoted = !this.level.isQuoted;
      this.add("", true);
    } else if (this.level.isQuoted) this.add(this.next(), true);
    else {
      const [, plain, escaped, closer] = this.take(/(?:'([^']*)|\$'((?:[^'\\]|\\.)*))('?)/sy) ?? [];
      if (plain === undefined && escaped === undefined) return false;
      this.isCutOff ||= closer === "";
      this.hasBashOperator ||= escaped !== undefined;
      this.add(plain ?? escaped ?? "", true);
    }
    return true;
  }

  /** Consumes syntax that ends a word, such as whitespace, a redirection or an operator. */
  private separator(): boolean {
    const { level } = this;
    if (level.word === undefined && this.take(/#[^\n]*/y)) return true;
    if (level.word === undefined && this.take(/\(\(/y)) {
      this.hasBashOperator = true;
      this.arithmetic();
      return true;
    }
    if (this.take(/[<>]\(/y)) {
      this.hasBashOperator = true;
      this.enter(")");
      return true;
    }
    const mark = this.take(HERE_DOCUMENT)?.[1];
    if (mark !== undefined) this.marks.push(mark);
    const redirection = mark === undefined ? this.take(REDIRECTION)?.[0] : undefined;
    if (redirection !== undefined) {
      if (level.word && /^\d$/.test(level.word.bare)) level.word.redirection = redirection;
      level.redirection = redirection;
    }
    const gap = mark ?? redirection ?? this.take(/[ \t]+/y)?.[0];
    const operator = gap === undefined ? this.take(OPERATOR)?.[0] : undefined;
    this.hasBashOperator ||= BASH_OPERATORS.has(gap ?? operator ?? "");
    if (gap !== undefined) level.word = undefined;
    else if (operator !== undefined) this.operator(operator);
    return gap !== undefined || operator !== undefined;
  }

  private operator(operator: string): void {
    const { level } = this;
    if (operator === ")" && level.closer === ")" && level.parentheses === 0) {
      this.leave();
      return;
    }
    if (operator === "(") {
      level.parentheses++;
      this.hasBashOperator ||= /^\w+\+?=$/.test(level.word?.bare ?? ""); // an array assignment
    } else if (operator === ")") level.parentheses--;
    if (operator === "\n") this.hereDocuments();
    this.endCommand(operator);
  }

  private hereDocuments(): void {
    for (const mark of this.marks) {
      const [start, end] = [this.at, mark.replace(/['"\\]/g, "")];
      let line: string | undefined;
      while (this.at < this.script.length && line !== end) line = this.take(/[^\n]*\n?/y)?.[0].trim();
      this.isCutOff ||= line !== end;
      if (end === mark)
        this.noteExpansions(this.script.slice(start, this.at), /(?<!\\)\$(?:\{[^}\n]*\}|\w+)/g);
    }
    this.marks = [];
  }

  /** Reads up to the `))` of an arithmetic expression. */
  private arithmetic(): void {
    const start = this.at;
    for (let open = 2; open > 0 && this.at < this.script.length;) {
      const character = this.next();
      open += character === "(" ? 1 : character === ")" ? -1 : 0;
    }
    const text = this.script.slice(start, this.at);
    this.hasBashOperator ||= /\*\*|\+\+|\w--|\w\[|\d#|\bRANDOM\b|\bSECONDS\b/.test(text);
    this.noteExpansions(text, /\$\{[^}\n]*\}|(?<![\w#])[A-Za-z_]\w*/g);
    this.add(`$((${text}`, true);
  }

  private noteExpansions(text: string, pattern: RegExp): void {
    for (const [found] of text.matchAll(pattern)) this.expansions.push(found.replace(/^\$?/, "$$"));
  }

  private enter(closer: NestingLevel["closer"]): void {
    this.add("$()", true);
    this.outer.push(this.level);
    this.level = { closer, words: [], parentheses: 0, isQuoted: false };
  }

  private leave(): void {
    this.endCommand("");
    this.level = this.outer.pop() ?? this.level;
  }

  private endCommand(end: string): void {
    this.commands.push({ words: this.level.words, end, isNested: this.outer.length > 0, endsAt: this.at });
    this.level.redirection = undefined;
    this.level.words = [];
    this.level.word = undefined;
  }

  private add(text: string, isQuoted: boolean): void {
    const { level } = this;
    if (level.word === undefined) {
      level.word = { text: "", bare: "", ...(level.redirection && { redirection: level.redirection }) };
      level.redirection = undefined;
      level.words.push(level.word);
    }
    level.word.text += text;
    level.word.bare += isQuoted ? '"'.repeat(text.length) : text;
  }

  private next(): string {
    return this.script.charAt(this.at++);
  }

  /** Consumes a match of a sticky regex at the current position, if there is one. */
  private take(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.at;
    const match = pattern.exec(this.script) ?? undefined;
    if (match !== undefined) this.at = pattern.lastIndex;
    return match;
  }
}
