import { styleText } from "node:util";
import { toJson, withoutControls } from "@dekuper/protocol";
import { withOptions } from "../base/command-line.ts";
import type { Invocation } from "../base/invocation.ts";
import { type Caller, callerOf } from "./caller-messages.ts";
import { wrapText } from "./width.ts";

type Style = Parameters<typeof styleText>[0];

/** A command, or an instruction. */
export type NextStep = string | { readonly text: string };

const WARNING_STYLE: Style = ["yellow", "bold"];
const NOTE_STYLE: Style = "cyan";

/** Puts a label before a text, but after its leading empty lines. */
const labelled = (label: string, text: string): string => text.replace(/^\n*/, (gap) => `${gap}${label} `);

/** Splits a text at the sequences with which `paint` turns bold type and our colours on and off. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these sequences begin with ESC
const OWN_STYLE = /(\u001b\[(?:1|22|3[1-69]|90)m)/;

const jsonEscapeOf = (character: string): string =>
  `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** A command's standard streams, supplied by the process or by a test. */
export interface Streams {
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly stdin: NodeJS.ReadStream;
}

/**
 * Prints a command's output. Results go to stdout and everything else to stderr, so that results can be piped. Colours are
 * used only on a terminal, and `NO_COLOR` is respected.
 *
 * Messages quote the text of users and providers, so nothing is printed here with characters that would steer the terminal.
 */
export class Terminal {
  readonly streams: Streams;
  readonly json: boolean;
  /** True with `--events`, which makes stdout a stream of JSON lines. */
  readonly hasEvents: boolean;
  /** How Dekuper was invoked and whether the task has a file, which decides how hints refer to settings. */
  caller: Caller = callerOf({}, {});
  isVerbose = false;
  /** True with `--quiet`, which hides progress and notes. */
  isQuiet = false;
  private readonly invocation: Invocation;

  constructor(
    streams: Streams,
    json: boolean | "events",
    invocation: Invocation = { program: "dekuper", options: "" },
  ) {
    this.streams = streams;
    this.json = json !== false;
    this.hasEvents = json === "events";
    this.invocation = invocation;
  }

  /** Prints a line of the command's result on stdout. */
  line(text = ""): void {
    // JSON leaves some of these characters unescaped, and a program must get its values whole.
    this.logLine(this.json ? withoutControls(text, jsonEscapeOf) : this.printable(text));
  }

  /** Prints a line of a task's log as it is. `createLogSanitizer` decides what a log may contain. */
  logLine(text: string): void {
    this.streams.stdout.write(`${text}\n`);
  }

  /** Shows control characters as `?`. Our own colours stay, if the stream has colours. */
  printable(text: string, stream = this.streams.stdout): string {
    const shown = withoutControls(text);
    if (shown === text || styleText("bold", "x", { stream }) === "x") return shown;
    return text
      .split(OWN_STYLE)
      .map((piece, at) => (at % 2 === 1 ? piece : withoutControls(piece)))
      .join("");
  }

  /** Returns the printable lines of a text for stderr, word-wrapped on a terminal with `margin` columns to spare. */
  noteLines(text: string, margin = 0): string[] {
    const { stderr } = this.streams;
    return wrapText(
      this.printable(text, stderr),
      stderr.isTTY && stderr.columns ? stderr.columns - margin : undefined,
    );
  }

  /** Prints an event as one line of JSON. Does nothing without `--events`. */
  event(event: string, fields: object): void {
    if (this.hasEvents) this.line(JSON.stringify(JSON.parse(toJson({ event, ...fields }))));
  }

  /** Prints a status line on stderr, word-wrapped on a terminal. Does nothing with `--json` or `--quiet`. */
  note(text: string): void {
    if (!this.json && !this.isQuiet) this.streams.stderr.write(`${this.noteLines(text).join("\n")}\n`);
  }

  /** Prints a message on stderr, even with `--json`. The text is word-wrapped on a terminal. */
  tell(text: string, style?: Style): void {
    const { stderr } = this.streams;
    for (const line of this.noteLines(this.typed(text)))
      stderr.write(`${style === undefined ? line : this.paintNote(style, line)}\n`);
  }

  /** Prints a warning on stderr, even with `--json`. */
  warn(text: string): void {
    this.tell(labelled(this.paintNote(WARNING_STYLE, "warning:"), text));
  }

  /** Prints something that is worth knowing, but no danger, on stderr, even with `--json`. */
  remark(text: string): void {
    if (!this.isQuiet) this.tell(labelled(this.paintNote(NOTE_STYLE, "note:"), text));
  }

  /** Like `warn`, as a part of the result on stdout. */
  warningParagraph(text: string): void {
    this.paragraph(labelled(this.paint(WARNING_STYLE, "warning:"), text));
  }

  /** Like `remark`, as a part of the result on stdout. */
  noteParagraph(text: string): void {
    this.paragraph(labelled(this.paint(NOTE_STYLE, "note:"), text));
  }

  /** Prints a paragraph of the result on stdout, word-wrapped on a terminal. */
  paragraph(text: string, style?: Style): void {
    for (const line of wrapText(this.printable(this.typed(text)), this.columns))
      this.line(style === undefined ? line : this.paint(style, line));
  }

  /** Styles text if stdout supports colours. */
  paint(style: Style, text: string): string {
    return styleText(style, text, { stream: this.streams.stdout });
  }

  /** Styles text if stderr supports colours. */
  paintNote(style: Style, text: string): string {
    return styleText(style, text, { stream: this.streams.stderr });
  }

  dim(text: string): string {
    return this.paint("gray", text);
  }

  bold(text: string): string {
    return this.paint("bold", text);
  }

  /** Suggests the commands to run next, in a form that the user can paste, and what to do between them. */
  next(...steps: readonly NextStep[]): void {
    const lines = steps.flatMap((step) =>
      typeof step === "string"
        ? this.typed(step.includes("dekuper ") ? withOptions(step, this.invocation.options) : step)
        : wrapText(this.typed(step.text), this.columns && this.columns - "next: ".length),
    );
    if (lines.length > 0) this.line();
    for (const [index, line] of lines.entries())
      this.line(`${this.dim(index === 0 ? "next:" : "     ")} ${line}`);
  }

  /** Suggests commands like `next`, preceded by a manual step that the user must take first. */
  nextAfter(text: string, ...commands: readonly string[]): void {
    this.next({ text }, ...commands);
  }

  /** Rewrites the `dekuper` commands in a text to match how the user starts the CLI, such as `npx dekuper`. */
  typed(text: string): string {
    return text.replace(/(^|`)dekuper /g, `$1${this.invocation.program} `);
  }

  /** The terminal's width. Undefined if stdout is not a terminal, in which case output is not fitted to a width. */
  get columns(): number | undefined {
    return this.streams.stdout.isTTY === true ? this.streams.stdout.columns : undefined;
  }

  /** True if the user can be prompted: stdin and stderr are terminals, and the output is not JSON. */
  get isInteractive(): boolean {
    return !this.json && this.streams.stdin.isTTY === true && this.streams.stderr.isTTY === true;
  }
}
