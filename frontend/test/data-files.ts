/** Small data files, as spreadsheets save them. */
import { zipOf } from "../../packages/tune/test/dataset/tables.ts";

const TEAMS = ["Billing", "Repair", "Shipping"];

export const latin1 = (text: string): Buffer<ArrayBuffer> => Buffer.from(text, "latin1");

const tickets = (count: number): string[][] =>
  Array.from({ length: count }, (_, at) => [`My order ${at} for the café is late`, TEAMS[at % 3] ?? ""]);

/** A text and a label on each line, without a header. */
export const ticketLines = (count: number): string =>
  tickets(count)
    .map((row) => `${row.join(",")}\n`)
    .join("");

async function workbookOf(sheets: Record<string, string[][]>): Promise<Buffer> {
  const each = (tag: (name: string) => string): string => Object.keys(sheets).map(tag).join("");
  const rowOf = (cells: string[]): string =>
    `<row>${cells.map((text) => `<c t="inlineStr"><is><t>${text}</t></is></c>`).join("")}</row>`;
  const parts = Object.entries(sheets).map(([name, rows]) => [
    `xl/${name}.xml`,
    `<worksheet><sheetData>${rows.map(rowOf).join("")}</sheetData></worksheet>`,
  ]);
  return Buffer.from(
    await zipOf({
      "xl/workbook.xml": `<workbook>${each((name) => `<sheet name="${name}" r:id="${name}"/>`)}</workbook>`,
      "xl/_rels/workbook.xml.rels": `<Relationships>${each((name) => `<Relationship Id="${name}" Target="${name}.xml"/>`)}</Relationships>`,
      ...Object.fromEntries(parts),
    }),
  );
}

/** Its data is on the second sheet. */
export const summaryWorkbook = (): Promise<Buffer> =>
  workbookOf({
    Summary: [
      ["Month", "Tickets"],
      ["May", "14"],
      ["June", "16"],
    ],
    Tickets: [["Request", "Team"], ...tickets(30)],
  });

export const monthsWorkbook = (): Promise<Buffer> =>
  workbookOf(
    Object.fromEntries(
      ["May", "June"].map((name) => [
        name,
        [
          ["id", "text"],
          ["T-1", `My parcel of ${name} is late`],
        ],
      ]),
    ),
  );
