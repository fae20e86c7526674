/** ASCII replacements for letters that Unicode normalization does not decompose. */
const TRANSLITERATIONS: Readonly<Record<string, string>> = {
  ß: "ss",
  æ: "ae",
  œ: "oe",
  ø: "o",
  ł: "l",
  đ: "d",
  ð: "d",
  þ: "th",
  ı: "i",
};

/** Turns a name into a valid one: `My run_2` becomes `my-run-2`, and `Café` becomes `cafe`. Empty if it has no Latin letter or digit. */
export function slugify(name: string): string {
  return name
    .normalize("NFKD")
    .toLowerCase()
    .replace(/\p{M}/gu, "")
    .replace(/[^a-z0-9]/g, (other) => TRANSLITERATIONS[other] ?? "-")
    .replace(/-+/g, "-")
    .replace(/^-|-$/g, "");
}
