/** The selects that say how a file is read, for the data panel and for the dialog that predicts. */
import { type Candidate, excerpt, type FileFormat } from "@dekuper/tune/data";
import { SelectField } from "../../ui/field.tsx";

const OPTION_LENGTH = 60;

/** What spreadsheets write unless they are told to use UTF-8. */
const ENCODINGS = {
  "utf-8": "Unicode (UTF-8)",
  "windows-1252": "Western European (Windows)",
  macintosh: "Western European (Mac)",
  "windows-1250": "Central European",
  "windows-1251": "Cyrillic",
  "windows-1253": "Greek",
  "windows-1254": "Turkish",
  "windows-1255": "Hebrew",
  "windows-1256": "Arabic",
  "windows-1257": "Baltic",
  "windows-1258": "Vietnamese",
  "windows-874": "Thai",
  gb18030: "Simplified Chinese",
  big5: "Traditional Chinese",
  shift_jis: "Japanese",
  "euc-kr": "Korean",
};

const LAYOUTS: Readonly<Record<FileFormat, string>> = {
  table: "A table with a header",
  headerless: "A table without a header",
  lines: "A text on each line",
  prose: "Prose",
};

interface Choice<Value extends string = string> {
  readonly value: Value | undefined;
  readonly onChoose: (value: Value | undefined) => void;
}

/** Shows a candidate with its first values, which often say more than its name. */
export const titleOf = ({ name, values }: Candidate, title = excerpt(name)): string =>
  values.length > 0 ? excerpt(`${title}: ${values.join(", ")}`, OPTION_LENGTH) : title;

/** `titles` maps each value to its text. `unset` is the text for no value. */
function ChoiceField({
  label,
  titles,
  unset = "Automatic",
  value = "",
  onChoose,
}: Choice & { label: string; titles: Iterable<readonly [string, string]>; unset?: string | undefined }) {
  const options = new Map([["", unset], ...titles]);
  if (!options.has(value)) options.set(value, excerpt(value));
  return (
    <SelectField label={label} value={value} onChange={({ target }) => onChoose(target.value || undefined)}>
      {[...options].map(([name, title]) => (
        <option key={name} value={name}>
          {title}
        </option>
      ))}
    </SelectField>
  );
}

export const CandidateField = ({
  candidates,
  ...field
}: Choice & { label: string; candidates: readonly Candidate[]; unset?: string | undefined }) => (
  <ChoiceField {...field} titles={candidates.map((one) => [one.name, titleOf(one)])} />
);

/** `candidates` show how an archive's folder names read in some encodings, and come first. */
export function EncodingField({
  candidates = [],
  ...choice
}: Choice & { candidates?: readonly Candidate[] | undefined }) {
  const titles = new Map(Object.entries(ENCODINGS));
  const shown = new Map(candidates.map((one) => [one.name, titleOf(one, titles.get(one.name))]));
  return <ChoiceField label="Encoding" titles={[...shown, ...titles, ...shown]} {...choice} />;
}

export const LayoutField = ({ hasProse, value, onChoose }: Choice<FileFormat> & { hasProse: boolean }) => (
  <ChoiceField
    label="Layout"
    titles={Object.entries(LAYOUTS).filter(([name]) => hasProse || name !== "prose")}
    value={value}
    onChoose={(name) => onChoose(name as FileFormat | undefined)}
  />
);
