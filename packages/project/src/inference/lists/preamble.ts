import { lastingAssignmentsOf, type Statement } from "../../base/shell-statements.ts";

interface Line {
  readonly text: string;
  /** `NAME` or `export NAME`, if the line does nothing but set that variable. */
  readonly sets: string | undefined;
  /** True if it may read a variable without naming it. */
  readonly runsCode: boolean;
}

/**
 * The lines that prepare a list's later jobs. A value that has been replaced unread is dropped, so that a job's command has
 * only what applies to it, and an edit further up does not make it run again.
 */
export class Preamble {
  #lines: Line[] = [];
  #text = "";

  get isEmpty(): boolean {
    return this.#lines.length === 0;
  }

  add({ text, steps }: Pick<Statement, "text" | "steps">): void {
    const assigned = steps.map(lastingAssignmentsOf);
    const [only] = steps;
    const isAssignment = steps.length === 1 && assigned.flat().length === 1 && /^(export )?\w+=/.test(text);
    const name = isAssignment && (only?.words.length ?? 0) <= 2 ? /\w+(?==)/.exec(text)?.[0] : undefined;
    const runsCode = /\$\(|`|\$\{!/.test(text) || assigned.some(({ length }) => length === 0);
    const line = { text, runsCode, sets: name && text.slice(0, text.indexOf("=")) };
    if (name !== undefined && !runsCode) this.#dropReplaced(name, line);
    this.#lines.push(line);
    this.#text = "";
  }

  /** Returns a job's command with all lines before it. */
  before(command: string): string {
    this.#text ||= this.#lines.map(({ text }) => text + (/[\n#]|[;&]$/.test(text) ? "\n" : "; ")).join("");
    return this.#text + command;
  }

  #dropReplaced(name: string, line: Line): void {
    const mention = new RegExp(String.raw`\b${name}\b`);
    if (mention.test(line.text.slice(line.text.indexOf("=")))) return;
    const at = this.#lines.findLastIndex(({ text, runsCode }) => runsCode || mention.test(text));
    const earlier = this.#lines[at];
    if (earlier?.sets === line.sets && !earlier?.runsCode) this.#lines.splice(at, 1);
  }
}
