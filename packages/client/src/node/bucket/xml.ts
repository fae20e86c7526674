const ENTITIES: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };
const ESCAPE = /<!\[CDATA\[(.*?)\]\]>|&(amp|lt|gt|quot|apos);|&#(\d{1,7}|x[0-9a-fA-F]{1,6});/gs;
const LAST_CODE_POINT = 0x10ffff;

/** Returns the markup inside each XML element of this name. */
export function elementsOf(xml: string, name: string): string[] {
  const element = new RegExp(`<${name}(?:\\s[^>]*)?(?<!/)>(.*?)</${name}\\s*>`, "gs");
  return Array.from(xml.matchAll(element), ([, inner = ""]) => inner);
}

/** Returns the text of the first XML element of this name, without escapes. Empty if the element is missing. */
export function textOf(xml: string, name: string): string {
  const [inner = ""] = elementsOf(xml, name);
  return inner.replace(ESCAPE, (whole: string, literal?: string, entity?: string, number?: string) => {
    if (number === undefined) return literal ?? ENTITIES[entity ?? ""] ?? whole;
    const code = Number(number.replace("x", "0x"));
    return code <= LAST_CODE_POINT ? String.fromCodePoint(code) : whole;
  });
}
