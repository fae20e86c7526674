/** The text of `npm run test:gpu`'s report. */

/** A GitHub issue has room for 65,536, which leaves some for the user's own words. */
export const MAX_REPORT_CHARACTERS = 60_000;
/** Of a log, or of a command that has succeeded. */
const ENDING_CHARACTERS = 2_500;
const CUT = "\n…\n";

export interface Section {
  readonly title: string;
  readonly text: string;
  readonly hasFailed?: boolean;
}

/** The commands that have failed share the room that the others leave. Each loses its middle, if need be. */
export function reportOf(summary: string, sections: readonly Section[]): string {
  const render = (room: number): string => {
    const parts = sections.map(({ title, text, hasFailed }) => {
      const half = Math.floor((room - CUT.length) / 2);
      const failure = text.length > room ? text.slice(0, half) + CUT + text.slice(text.length - half) : text;
      return `== ${title}\n${hasFailed ? failure : text.slice(-ENDING_CHARACTERS)}`;
    });
    return `${[summary, ...parts].join("\n\n")}\n`;
  };
  const failures = sections.filter(({ hasFailed }) => hasFailed).length;
  return render((MAX_REPORT_CHARACTERS - render(CUT.length).length) / Math.max(1, failures));
}
